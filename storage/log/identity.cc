#include "storage/log/identity.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

#include "base/check.h"
#include "base/descriptor.h"
#include "base/parse_number.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr char kLockFile[] = "LOCK";
constexpr char kIdentityFile[] = "IDENTITY";
constexpr char kIdentityTempFile[] = "IDENTITY.tmp";
constexpr char kSetAsideDirectoryPrefix[] = "removed-";
constexpr char kSetAsidePartialDirectory[] = "removed-partial";
constexpr std::string_view kTitle = "raftkv data directory, format 1";
// The first lines of IDENTITY files of builds before release 1.0. Such a directory is refused,
// because commands in its log had other effects. No single damaged byte makes one of kTitle.
constexpr std::string_view kUnreleasedTitles[] = {"raftkv data directory 1\n",
                                                  "raftkv data directory 2\n",
                                                  "raftkv data directory, format 1\ncluster_id "};
constexpr std::string_view kLogCreatedLine = "log made\n";
constexpr std::string_view kImportPending = "import pending\n";
constexpr std::string_view kNoCluster = "none";
// The file holds the record twice, in different sectors. If one copy is damaged, the node can still
// start with its data.
constexpr size_t kSectorBytes = 4096;
// Enough for the most voters, with the longest host names.
constexpr size_t kIdentityFileBytesMax = 16 * kSectorBytes;

class HeldLock : public DirectoryLock {
 public:
  explicit HeldLock(Descriptor file) : file_(std::move(file)) {}

 private:
  Descriptor file_;  // the kernel releases the lock when this is closed, also after a crash
};

// --- the file ------------------------------------------------------------------------------------

void check_identity(const Identity& identity) {
  if (identity.has_cluster() && !is_shard_id(identity.shard_id)) {
    die("the shard ID is not 40 hexadecimal characters");
  }
  if (identity.node_id == 0) die("node id 0 means no node");
}

// The content of the file.
struct Record {
  Identity identity;
  bool log_made = false;      // a log was created here: if it is missing now, it was lost
  bool needs_repair = false;  // one copy of this is damaged or missing
};

// Lines of "key value". The checksum line covers all lines before it.
std::string encode(const Record& record) {
  const Identity& identity = record.identity;
  std::string text = fmt::format("{}\nshard_id {}\nnode_id {}\nincarnation {}\n", kTitle,
                                 identity.has_cluster() ? identity.shard_id : kNoCluster,
                                 identity.node_id, identity.incarnation);
  for (const Founder& founder : identity.founders) {
    text += fmt::format("founder {}\nincarnation {}\ncontext {}\n", founder.id, founder.incarnation,
                        founder.context);
  }
  if (!identity.import_digest.empty()) text += "import_digest " + identity.import_digest + "\n";
  if (identity.import_pending) text += kImportPending;
  if (record.log_made) text += kLogCreatedLine;
  text += fmt::format("checksum {:016x}\n", XXH3_64bits(text.data(), text.size()));
  return text;
}

// Takes a line "key value" from the front of `text`, and returns the value.
std::optional<std::string_view> consume_keyed_line(std::string_view& text, std::string_view key) {
  const size_t end = text.find('\n');
  if (end == std::string_view::npos) return std::nullopt;
  std::string_view line = text.substr(0, end);
  if (!line.starts_with(key) || line.size() <= key.size() || line[key.size()] != ' ') {
    return std::nullopt;
  }
  text.remove_prefix(end + 1);
  return line.substr(key.size() + 1);
}

std::optional<uint64_t> consume_number_line(std::string_view& text, std::string_view key) {
  const auto digits = consume_keyed_line(text, key);
  if (!digits) return std::nullopt;
  uint64_t number = 0;
  if (!parse_number(*digits, number)) return std::nullopt;
  return number;
}

std::optional<Founder> parse_founder_line(std::string_view& text) {
  const auto id = consume_number_line(text, "founder");
  if (!id) return std::nullopt;
  const auto incarnation = consume_number_line(text, "incarnation");
  const auto context = consume_keyed_line(text, "context");
  if (!incarnation || !context) return std::nullopt;
  return Founder{.id = *id, .incarnation = *incarnation, .context = std::string(*context)};
}

// Nothing if `text` does not begin with exactly what encode() writes.
std::optional<Record> decode(std::string_view text) {
  std::string_view rest = text;
  if (!rest.starts_with(kTitle)) return std::nullopt;
  rest.remove_prefix(kTitle.size());
  if (!rest.starts_with('\n')) return std::nullopt;
  rest.remove_prefix(1);
  const auto shard_id = consume_keyed_line(rest, "shard_id");
  if (!shard_id || (*shard_id != kNoCluster && !is_shard_id(*shard_id))) return std::nullopt;
  const auto node_id = consume_number_line(rest, "node_id");
  if (!node_id) return std::nullopt;
  const auto incarnation = consume_number_line(rest, "incarnation");
  if (!incarnation) return std::nullopt;
  Record record{.identity = {.node_id = *node_id, .incarnation = *incarnation}};
  if (*shard_id != kNoCluster) record.identity.shard_id = *shard_id;
  while (auto founder = parse_founder_line(rest))
    record.identity.founders.push_back(*std::move(founder));
  record.identity.import_digest = consume_keyed_line(rest, "import_digest").value_or("");
  record.identity.import_pending = rest.starts_with(kImportPending);
  if (record.identity.import_pending) rest.remove_prefix(kImportPending.size());
  record.log_made = rest.starts_with(kLogCreatedLine);
  if (!text.starts_with(encode(record))) return std::nullopt;
  return record;
}

std::string encode_two_copies(const Record& record) {
  const std::string text = encode(record);
  std::string file = text;
  file.resize((text.size() / kSectorBytes + 1) * kSectorBytes, '\n');
  return file + text;
}

// Nothing if neither copy is intact.
std::optional<Record> decode_either_copy(std::string_view file) {
  for (size_t at = 0; at < file.size(); at += kSectorBytes) {
    if (auto record = decode(file.substr(at))) {
      record->needs_repair = file != encode_two_copies(*record);
      return record;
    }
  }
  return std::nullopt;
}

// --- the steps -----------------------------------------------------------------------------------

Result<> make_directory(const std::string& path) {
  std::error_code error;
  const fs::file_status status = fs::status(path, error);
  if (fs::is_directory(status)) return {};
  if (fs::exists(status)) {
    return make_error(
        ErrorCode::kRefused,
        fmt::format("{} is not a directory; specify a different --data_dir, or move the file",
                    path));
  }
  if (!fs::create_directories(path, error) && error) {
    return make_error(
        code_of_errno(error.value()),
        fmt::format(
            "could not create the data directory {}: {}; create it and make it accessible to "
            "the user that runs this server, or specify a different --data_dir",
            path, error.message()));
  }
  return {};
}

// Returns the name of a file that makes the directory `path` non-empty, or nullopt. Ignores
// leftovers of an interrupted first start, lost+found, hidden files (.keep, .snapshot), and the
// "removed-" folders.
Result<std::optional<std::string>> find_foreign_file(const std::string& path) {
  std::error_code error;
  for (fs::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    std::string name = it->path().filename();
    if (name.starts_with('.') || name.starts_with(kSetAsideDirectoryPrefix)) continue;
    if (name != kLockFile && name != kIdentityTempFile && name != "lost+found") return name;
  }
  if (error) {
    return make_error(ErrorCode::kIo,
                      fmt::format("could not read the data directory {}: {}; "
                                  "make it accessible to the user that runs this server",
                                  path, error.message()));
  }
  return std::optional<std::string>();
}

Result<> check_ours_or_empty(const std::string& path) {
  struct stat metadata = {};
  if (::stat((path + "/" + kIdentityFile).c_str(), &metadata) == 0) return {};
  const auto foreign = RAFTKV_TRY(find_foreign_file(path));
  if (foreign) {
    return make_error(ErrorCode::kRefused,
                      fmt::format("{} is not empty and is not a RaftKV data directory (it contains "
                                  "{}, but no {} file); set --data_dir to an empty or new "
                                  "directory, or restore the whole directory from a backup",
                                  path, *foreign, kIdentityFile));
  }
  return {};
}

std::string describe_lock_holder(int lock_fd) {
  std::array<char, 32> text = {};
  const ssize_t size = ::pread(lock_fd, text.data(), text.size() - 1, 0);
  std::string_view digits(text.data(), size > 0 ? static_cast<size_t>(size) : 0);
  digits = digits.substr(0, digits.find_first_not_of("0123456789"));
  // The file is empty if the other process has locked it but has not written its process id yet.
  return digits.empty() ? "another process" : fmt::format("process {}", digits);
}

Result<Descriptor> acquire_directory_lock(const std::string& path) {
  const std::string file = path + "/" + kLockFile;
  Descriptor lock(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  if (!lock.valid()) {
    const int error = errno;
    return make_error(
        code_of_errno(error),
        fmt::format(
            "the data directory {} is not writable: {} ({}); make it accessible to the user "
            "that runs this server, or specify a different --data_dir",
            path, errno_text(error), kLockFile));
  }
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno == EWOULDBLOCK) {
      return make_error(
          ErrorCode::kRefused,
          fmt::format("the data directory {} is in use by {}; stop that process first, "
                      "or specify a different --data_dir",
                      path, describe_lock_holder(lock.get())));
    }
    return make_error(
        ErrorCode::kIo,
        fmt::format(
            "could not lock the data directory {}: {}; use a file system that supports flock", path,
            errno_text(errno)));
  }
  const std::string pid = fmt::format("{}\n", ::getpid());
  if (::pwrite(lock.get(), pid.data(), pid.size(), 0) != static_cast<ssize_t>(pid.size()) ||
      ::ftruncate(lock.get(), static_cast<off_t>(pid.size())) != 0) {
    const int error = errno;
    return make_error(
        code_of_errno(error),
        fmt::format("the data directory {} is not writable: {} ({}); free up disk space, "
                    "or specify a different --data_dir",
                    path, errno_text(error), kLockFile));
  }
  return lock;
}

// Writes the IDENTITY file atomically and durably: a crash never leaves a partial one.
Result<> write_record(const std::string& path, const Record& record) {
  const std::string parent = fs::absolute(path).lexically_normal().parent_path();
  if (auto written = replace_file(path + "/" + kIdentityFile, encode_two_copies(record));
      !written) {
    return make_error(
        written.error().code,
        written.error().text + "; free up disk space, or specify a different --data_dir");
  }
  // The parent may belong to another user, so that this process can't open it. Then the sync of
  // `path` itself must be enough.
  if (!sync_directory(parent) && errno != EACCES) {
    return make_error(ErrorCode::kIo,
                      fmt::format("could not sync {}: {}", parent, errno_text(errno)));
  }
  return {};
}

// Reads the IDENTITY file of the data directory `path`; nullopt if there is none yet.
Result<std::optional<Record>> read_record(const std::string& path) {
  const std::string file = path + "/" + kIdentityFile;
  const Descriptor fd(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
  if (!fd.valid()) {
    if (errno == ENOENT || errno == ENOTDIR) return std::optional<Record>();
    return make_error(
        ErrorCode::kIo,
        fmt::format("could not read {}: {}; make it accessible to the user that runs this server",
                    file, errno_text(errno)));
  }
  std::string text(kIdentityFileBytesMax, '\0');
  const ssize_t size = ::read(fd.get(), text.data(), text.size());
  if (size < 0) {
    return make_error(ErrorCode::kIo,
                      fmt::format("could not read {}: {}", file, errno_text(errno)));
  }
  text.resize(static_cast<size_t>(size));
  auto record = decode_either_copy(text);
  const auto begins_file = [&text](std::string_view title) { return text.starts_with(title); };
  if (!record && std::ranges::any_of(kUnreleasedTitles, begins_file)) {
    return make_error(
        ErrorCode::kUnsupportedFormat,
        fmt::format(
            "{} was written by a pre-release build. Start that build, save the data with "
            "'raftkv-cli export', and create a new cluster in an empty directory with --import_rdb",
            path));
  }
  if (!record) {
    return make_error(
        ErrorCode::kCorruption,
        fmt::format(
            "{} is damaged or was written by a different release; restore it from a backup, "
            "or remove this node from the cluster and re-add it with an empty data directory",
            file));
  }
  return record;
}

Result<> check_belongs_to_node(const std::string& path, const Identity& found,
                               const Identity& wanted) {
  if (found.node_id != wanted.node_id) {
    return make_error(ErrorCode::kRefused,
                      fmt::format("the data directory {} belongs to node {}, not to node {}; "
                                  "check --node_id and --data_dir",
                                  path, found.node_id, wanted.node_id));
  }
  return {};
}

}  // namespace

bool is_shard_id(std::string_view text) {
  return text.size() == 40 && std::ranges::all_of(text, [](char c) {
           return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F');
         });
}

Result<OpenedDirectory> open_data_directory(const std::string& path, const Identity& wanted) {
  check_identity(wanted);
  RAFTKV_TRY(make_directory(path));
  // Checked before locking, because the lock creates a file: a directory of another program must
  // stay unchanged.
  RAFTKV_TRY(check_ours_or_empty(path));
  auto lock = RAFTKV_TRY(acquire_directory_lock(path));

  OpenedDirectory opened;
  auto found = RAFTKV_TRY(read_record(path));
  if (found) {
    RAFTKV_TRY(check_belongs_to_node(path, found->identity, wanted));
    opened.identity = found->identity;
    // If this write fails, the intact copy is still there.
    if (found->needs_repair) (void)write_record(path, *found);
  } else {
    // Checked again, now that no other server can change the directory.
    RAFTKV_TRY(check_ours_or_empty(path));
    RAFTKV_TRY(write_record(path, {.identity = wanted}));
    opened.identity = wanted;
    opened.created = true;
  }
  opened.lock = std::make_unique<HeldLock>(std::move(lock));
  return opened;
}

Result<std::optional<Identity>> peek_identity(const std::string& path) {
  const auto record = RAFTKV_TRY(read_record(path));
  if (!record) return std::optional<Identity>();
  return record->identity;
}

Result<OpenedDirectory> open_existing_directory(const std::string& path, uint64_t node_id) {
  const auto before = RAFTKV_TRY(read_record(path));
  if (!before) {
    return make_error(
        ErrorCode::kRefused,
        fmt::format("{} is not a data directory (it has no {} file); check --data_dir", path,
                    kIdentityFile));
  }
  return open_data_directory(path, {.node_id = node_id});
}

Result<> check_log_is_not_lost(const std::string& path) {
  const auto exists = [&path](const char* name) {
    return ::access((path + name).c_str(), F_OK) == 0;
  };
  const auto record = RAFTKV_TRY(read_record(path));
  // A log may exist without "log made" in IDENTITY: the first start may have crashed before writing
  // that line.
  const bool was_there = (record && record->log_made) || exists("/snapshots");
  if (!was_there || exists("/log/CURRENT") || exists("/log.replaced")) return {};
  return make_error(
      ErrorCode::kCorruption,
      fmt::format("{}/log is missing or incomplete (it has no CURRENT file). If its file system is "
                  "not mounted, mount it. Otherwise, this node's vote and log cannot be trusted; "
                  "use 'raftkv-cli members replace' to remove the node from the cluster and re-add "
                  "it with an empty data directory",
                  path));
}

Result<> mark_log_created(const std::string& path) {
  const auto record = RAFTKV_TRY(read_record(path));
  if (!record) die(fmt::format("{} has a log before it has an identity", path));
  if (record->log_made) return {};
  // The log's directory entry must be durable before the mark is. After a crash a mark without a
  // log would mean that the log was lost.
  if (!sync_directory(path)) {
    return make_error(ErrorCode::kIo,
                      fmt::format("could not sync {}: {}", path, errno_text(errno)));
  }
  return write_record(path, {.identity = record->identity, .log_made = true});
}

Result<> begin_setting_aside(const std::string& path) {
  const std::string draft = path + "/" + kSetAsidePartialDirectory;
  if (::mkdir(draft.c_str(), 0777) == 0 && sync_directory(path)) return {};
  const int error = errno;
  return make_error(code_of_errno(error),
                    fmt::format("could not create {}: {}", draft, errno_text(error)));
}

Result<std::string> finish_setting_aside(const std::string& path) {
  const std::string draft = path + "/" + kSetAsidePartialDirectory;
  if (::access(draft.c_str(), F_OK) != 0) return "";
  RAFTKV_TRY(acquire_directory_lock(path));
  const auto failed = [&draft](const std::string& what) {
    return make_error(
        ErrorCode::kIo,
        fmt::format("could not move {} into {}: {}; move it out of the data directory manually and "
                    "restart the node",
                    what, draft, errno_text(errno)));
  };
  for (;;) {
    const auto name = RAFTKV_TRY(find_foreign_file(path));
    if (!name) break;
    const std::string file = path + "/" + *name;
    if (::rename(file.c_str(), (draft + "/" + *name).c_str()) != 0) return failed(file);
  }
  std::string folder;
  for (uint64_t n = 1; folder.empty() || ::access(folder.c_str(), F_OK) == 0; ++n) {
    folder = fmt::format("{}/{}{}", path, kSetAsideDirectoryPrefix, n);
  }
  // Syncs the moves before renaming "removed-partial": that name makes the next start finish them
  // after a crash.
  if (!sync_directory(draft) || !sync_directory(path) ||
      ::rename(draft.c_str(), folder.c_str()) != 0 || !sync_directory(path)) {
    return make_error(ErrorCode::kIo, fmt::format("could not rename {} to {}: {}", draft, folder,
                                                  errno_text(errno)));
  }
  return folder;
}

Result<std::string> set_aside(const std::string& path) {
  if (auto earlier = finish_setting_aside(path); !earlier || !earlier->empty()) return earlier;
  if (::access((path + "/" + kIdentityFile).c_str(), F_OK) != 0 && errno == ENOENT) return "";
  if (const auto lock = acquire_directory_lock(path); !lock) {
    return std::unexpected(lock.error());
  } else if (auto begun = begin_setting_aside(path); !begun) {
    return std::unexpected(begun.error());
  }
  return finish_setting_aside(path);
}

Result<> rewrite_identity(const std::string& path, const Identity& identity) {
  check_identity(identity);
  const auto before = RAFTKV_TRY(read_record(path));
  return write_record(path, {.identity = identity, .log_made = before && before->log_made});
}

}  // namespace raftkv::storage
