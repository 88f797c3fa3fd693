#include "server/recovery/crash_marker.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <new>
#include <utility>
#include <vector>

#include "server/replica/format/payload.h"

namespace raftkv::server {
namespace {

std::atomic<char*> guarded_page = nullptr;
size_t guarded_bytes = 0;
struct sigaction previous_bus_action;

void on_bus_error(int signal, siginfo_t* info, void* /*context*/) {
  char* const page = guarded_page;
  const char* const address = static_cast<const char*>(info->si_addr);
  if (page != nullptr && address >= page && address < page + guarded_bytes &&
      ::mmap(page, guarded_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED,
             -1, 0) == page) {
    return;
  }
  ::sigaction(signal, &previous_bus_action, nullptr);
  ::raise(signal);
}

// If a mapped file is truncated, the next access raises SIGBUS. The process must survive that,
// because the log may have been truncated too, so it continues with ordinary memory.
void guard_against_truncation(void* page, size_t bytes) {
  guarded_page = static_cast<char*>(page);
  if (std::exchange(guarded_bytes, bytes) != 0) return;  // the handler is installed already
  struct sigaction action{};
  action.sa_sigaction = on_bus_error;
  action.sa_flags = SA_SIGINFO;
  ::sigaction(SIGBUS, &action, &previous_bus_action);
}

}  // namespace

// The layout of the mapped file. It is never synced, so after a power failure it may hold anything.
// At worst it then names a command that is not in the log, or a warning names the wrong command.
struct CrashMarker::Page {
  ApplyProgress progress;
  CommandPosition crash;
  uint64_t crash_count;
  std::array<CommandPosition, kSkippedCommandsMax> accepted;  // newest first; index 0: none
};

Result<CrashMarker> CrashMarker::open(const std::string& data_dir) {
  const std::string path = data_dir + "/" + kFile;
  const auto failure = [&path](const char* what) {
    const int error = errno;
    return make_error(code_of_errno(error),
                      fmt::format("could not {} {}: {}", what, path, std::strerror(error)));
  };
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) return failure("open");
  void* memory = MAP_FAILED;
  // Allocates the file's block now. Otherwise a full disk could crash the process when it writes to
  // the page.
  const int error = ::posix_fallocate(fd, 0, sizeof(Page));
  if (error == 0) {
    memory = ::mmap(nullptr, sizeof(Page), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  } else {
    errno = error;
  }
  const int saved = errno;
  ::close(fd);
  errno = saved;
  if (memory == MAP_FAILED) return failure("map");
  guard_against_truncation(memory, sizeof(Page));

  auto* page = static_cast<Page*>(memory);
  const CommandPosition last{page->progress.index, page->progress.ordinal};
  page->progress.store({});
  if (last.index == 0) return CrashMarker(page, std::nullopt);
  page->crash_count = last == page->crash ? page->crash_count + 1 : 1;
  page->crash = last;
  Crash crash{.command = last,
              .times = page->crash_count,
              .skipped_earlier = {page->accepted.rbegin(), page->accepted.rend()}};
  std::erase(crash.skipped_earlier, CommandPosition{});
  std::erase(crash.skipped_earlier, last);
  return CrashMarker(page, std::move(crash));
}

CrashMarker::~CrashMarker() {
  if (page_ == nullptr) return;
  guarded_page = nullptr;
  ::munmap(page_, sizeof(Page));
}

CrashMarker::CrashMarker(CrashMarker&& other) noexcept
    : page_(std::exchange(other.page_, nullptr)), crash_(std::move(other.crash_)) {}

CrashMarker& CrashMarker::operator=(CrashMarker&& other) noexcept {
  std::swap(page_, other.page_);
  crash_ = std::move(other.crash_);
  return *this;
}

ApplyProgress* CrashMarker::progress() const {
  return &page_->progress;
}

bool CrashMarker::may_skip_in(raft::Index entry, const std::vector<CommandPosition>& named) const {
  return std::ranges::any_of(named, [&](const CommandPosition& command) {
    return command.index == entry &&
           (command == page_->crash || std::ranges::count(page_->accepted, command) != 0);
  });
}

void CrashMarker::accept_skipping(const CommandPosition& command) {
  auto& accepted = page_->accepted;
  if (std::ranges::count(accepted, command) != 0) return;
  std::shift_right(accepted.begin(), accepted.end(), 1);
  accepted.front() = command;
}

namespace {

bool is_command_in_log(const CommandPosition& command, const raft::RecoveredState& recovered) {
  return command.index > recovered.snapshot.index && command.index >= recovered.first_index &&
         command.index <= recovered.last_index;
}

// The command's name; empty if the entry has no such command.
std::string command_name(const raft::LogReader& log, const CommandPosition& command) {
  std::vector<raft::Entry> entry;
  log.read(command.index, command.index, 1, entry);
  if (entry.front().kind != raft::EntryKind::kCommands || !entry.front().payload) return {};
  PayloadReader reader(*entry.front().payload);
  for (uint64_t place = 0; !reader.done();) {
    if (reader.next() != PayloadReader::Record::kCommand) continue;
    if (++place == command.ordinal) return std::string(reader.args()[0]);
  }
  return {};
}

}  // namespace

std::string describe(const CrashMarker::Crash& crash, const raft::LogReader& log,
                     const raft::RecoveredState& recovered) {
  const CommandPosition& command = crash.command;
  const std::string name = is_command_in_log(command, recovered) ? command_name(log, command) : "";
  const std::string which = fmt::format("command {} of entry {}{}", command.ordinal, command.index,
                                        name.empty() ? "" : fmt::format(" ({})", name));
  if (crash.times < 2) return fmt::format("the previous process crashed while applying {}", which);
  // Until a snapshot has their result, the commands that were skipped before must be named again.
  std::string earlier;
  for (const CommandPosition& skipped : crash.skipped_earlier) {
    if (is_command_in_log(skipped, recovered))
      earlier += fmt::format("{}:{},", skipped.index, skipped.ordinal);
  }
  return fmt::format(
      "THIS NODE HAS CRASHED {} TIMES WHILE APPLYING {}. If this command keeps crashing all nodes, "
      "start all nodes with --skip_command={}{}:{}; see \"When a command crashes every node\" in "
      "docs/operating/recovery.md",
      crash.times, which, earlier, command.index, command.ordinal);
}

std::optional<CommandPosition> command_to_skip(const CommandPosition& wanted,
                                               const std::vector<CommandPosition>& named,
                                               CrashMarker& record, const raft::LogReader& log,
                                               const raft::RecoveredState& recovered,
                                               std::string& notice) {
  const std::string flag = fmt::format("--skip_command={}:{}", wanted.index, wanted.ordinal);
  if (wanted.index <= recovered.snapshot.index) {
    notice =
        fmt::format("{}: this node's snapshot already includes that entry; remove the flag", flag);
    return std::nullopt;
  }
  if (!is_command_in_log(wanted, recovered)) {
    notice = fmt::format(
        "{}: this node does not have that entry yet (its log ends at index {}). Keep the flag: the "
        "node may crash when it receives the entry, and will then need the flag to start",
        flag, recovered.last_index);
    return std::nullopt;
  }
  const std::string name = command_name(log, wanted);
  if (name.empty()) {
    notice = fmt::format("{}: that entry contains no such command; nothing will be skipped", flag);
    return std::nullopt;
  }
  if (!record.may_skip_in(wanted.index, named)) {
    notice = fmt::format("{}: that command ({}) has never crashed this node, so it will be applied",
                         flag, name);
    return std::nullopt;
  }
  record.accept_skipping(wanted);
  notice = fmt::format(
      "{}: this node will pause before that command ({}) until all members have reached the same "
      "point",
      flag, name);
  return wanted;
}

}  // namespace raftkv::server
