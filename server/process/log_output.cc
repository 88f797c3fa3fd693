#include "server/process/log_output.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <glog/logging.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/plural.h"
#include "server/process/line_queue.h"

namespace raftkv::server {
namespace {

struct LevelNames {
  std::string_view word;
  std::string_view journal_prefix;  // the priority of syslog, see sd-daemon(3)
};
constexpr std::array kSeverities = {google::GLOG_INFO, google::GLOG_WARNING, google::GLOG_ERROR,
                                    google::GLOG_FATAL};
// By glog's severity.
constexpr std::array<LevelNames, google::NUM_SEVERITIES> kLevelNames = {
    {{"info", "<6>"}, {"warning", "<4>"}, {"error", "<3>"}, {"fatal", "<2>"}}};

// True if stderr is systemd's journal. Compares device and inode with $JOURNAL_STREAM, because
// processes whose stderr is redirected inherit that variable, too.
bool stderr_is_journal() {
  const char* const stream = std::getenv("JOURNAL_STREAM");
  struct stat file_stat = {};
  return stream != nullptr && fstat(STDERR_FILENO, &file_stat) == 0 &&
         stream == fmt::format("{}:{}", file_stat.st_dev, file_stat.st_ino);
}

// Makes one line of printable ASCII. Messages quote what clients and scripts have sent, and these
// could otherwise forge a line, or control the terminal of whoever reads the log.
std::string one_line(std::string_view text) {
  std::string line;
  for (const char c : text) {
    if (c >= ' ' && c <= '~') {
      line += c;
    } else {
      line += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  return line;
}

// The types of timestamps changed in glog 0.7, which defines this macro for its users.
#ifdef GLOG_USE_GLOG_EXPORT
using GlogTime = const std::chrono::system_clock::time_point&;
time_t unix_seconds(const google::LogMessageTime& time) {
  return std::chrono::system_clock::to_time_t(time.when());
}
auto glog_now() {
  return std::chrono::system_clock::now();
}
#else
using GlogTime = time_t;
time_t unix_seconds(const google::LogMessageTime& time) {
  return time.timestamp();
}
time_t glog_now() {
  return std::time(nullptr);
}
#endif

// Null until they are used. Never destroyed, because threads may log while the process exits.
LineQueue* stderr_queue = nullptr;
LineQueue* file_queue = nullptr;  // for --log_dir; each line begins with its severity as a digit

void write_to_stderr(std::string_view line) {
  while (!line.empty()) {
    const ssize_t written = write(STDERR_FILENO, line.data(), line.size());
    if (written >= 0) {
      line.remove_prefix(static_cast<size_t>(written));
    } else if (errno == EAGAIN) {  // the parent process has made the pipe non-blocking
      pollfd room{.fd = STDERR_FILENO, .events = POLLOUT, .revents = 0};
      poll(&room, 1, /*timeout=*/-1);
    } else if (errno != EINTR) {
      return;
    }
  }
}

// Replaces the stream itself, because failed checks, the C++ runtime and libraries write to it
// before they abort. If that write blocked, the process would never exit.
void queue_stderr() {
  stderr_queue = new LineQueue(write_to_stderr);
  cookie_io_functions_t functions{};
  functions.write = [](void*, const char* bytes, size_t size) {
    stderr_queue->push({bytes, size});
    return static_cast<ssize_t>(size);
  };
  std::FILE* const stream = fopencookie(nullptr, "w", functions);
  RAFTKV_CHECK(stream != nullptr, "could not create a stream for stderr");
  (void)std::setvbuf(stream, nullptr, _IONBF, 0);
  stderr = stream;
}

// Escapes and queues the lines that glog writes into the file of one severity.
class QueuedLogger final : public google::base::Logger {
 public:
  explicit QueuedLogger(google::LogSeverity severity) : severity_(severity) {}

  void Write(bool /*flush*/, GlogTime /*time*/, const char* message, size_t length) override {
    if (length == 0) return;
    file_queue->push(fmt::format("{}{}\n", severity_, one_line({message, length - 1})));
  }
  void Flush() override { flush_log_output(); }
  google::uint32 LogSize() override { return 0; }  // the file rotates by its own count

 private:
  const int severity_;
};

void queue_log_files() {
  std::array<google::base::Logger*, kSeverities.size()> files{};
  std::ranges::transform(kSeverities, files.begin(), google::base::GetLogger);
  file_queue = new LineQueue([files](std::string_view line) {
    google::base::Logger& file = *files.at(static_cast<size_t>(line.front() - '0'));
    line.remove_prefix(1);
    file.Write(/*force_flush=*/true, glog_now(), line.data(), line.size());
  });
  for (const google::LogSeverity severity : kSeverities) {
    google::base::SetLogger(severity, new QueuedLogger(severity));
  }
}

// The rest of exit() closes the log files, and would wait for a stalled disk.
void flush_at_exit(int code, void* /*argument*/) {
  if (!flush_log_output()) _exit(code);
}

class StderrSink final : public google::LogSink {
 public:
  StderrSink(LogFormat format, bool journal) : format_(format), journal_(journal) {}

  using google::LogSink::send;
  void send(google::LogSeverity severity, const char* /*path*/, const char* file, int line,
            const google::LogMessageTime& time, const char* message, size_t length) override {
    const LevelNames& level = kLevelNames.at(static_cast<size_t>(severity));
    std::string text(message, length);
    if (format_ == LogFormat::kJson) {
      // Scripts and clients can bring invalid UTF-8 into a message.
      const std::string quoted =
          nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
      text =
          fmt::format(R"({{"time":"{:%FT%T}.{:06}Z","level":"{}","source":"{}:{}","message":{}}})",
                      fmt::gmtime(unix_seconds(time)), time.usec(), level.word, file, line, quoted);
    } else {
      text = one_line(journal_ ? text : ToString(severity, file, line, time, message, length));
    }
    text = fmt::format("{}{}\n", journal_ ? level.journal_prefix : "", text);
    (void)std::fwrite(text.data(), 1, text.size(), stderr);
  }

 private:
  const LogFormat format_;
  const bool journal_;
};

}  // namespace

bool start_log_output(LogFormat format) {
  const bool journal = stderr_is_journal();
  queue_stderr();
  on_exit(flush_at_exit, nullptr);
  if (!FLAGS_logtostderr) {
    queue_log_files();
    return false;
  }
  // Never destroyed, because threads may log while the process exits.
  static auto* const sink = new StderrSink(format, journal);
  google::AddLogSink(sink);
  for (const google::LogSeverity severity : kSeverities) google::SetLogDestination(severity, "");
  FLAGS_logtostderr = false;
  FLAGS_stderrthreshold = google::NUM_SEVERITIES;
  return format != LogFormat::kText || journal;
}

bool flush_log_output() {
  const auto deadline = LineQueue::Clock::now() + std::chrono::seconds(1);
  return std::ranges::all_of(std::array{stderr_queue, file_queue}, [&](const LineQueue* queue) {
    return queue == nullptr || queue->flush(deadline);
  });
}

std::string check_log_output() {
  constexpr std::chrono::seconds kBlockedAfter{5};
  constexpr std::chrono::minutes kLossReportedFor{10};
  static uint64_t known_drops = 0;
  static LineQueue::Clock::time_point report_until;
  LineQueue::Status all;
  for (const LineQueue* queue : {stderr_queue, file_queue}) {
    if (queue == nullptr) continue;
    const LineQueue::Status status = queue->status();
    all.dropped_lines += status.dropped_lines;
    all.blocked = std::max(all.blocked, status.blocked);
  }
  const auto now = LineQueue::Clock::now();
  const std::string loss = plural(all.dropped_lines, "line") + " dropped since startup";
  if (all.dropped_lines != known_drops) {
    known_drops = all.dropped_lines;
    report_until = now + kLossReportedFor;
    LOG(WARNING) << "the log output could not keep up: " << loss;
  }
  if (all.blocked >= kBlockedAfter) {
    return fmt::format("has been blocked for {} s ({})", all.blocked / std::chrono::seconds(1),
                       loss);
  }
  return now < report_until ? fmt::format("could not keep up ({})", loss) : "";
}

}  // namespace raftkv::server
