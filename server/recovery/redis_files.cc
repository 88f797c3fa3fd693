#include "server/recovery/redis_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <sys/vfs.h>
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iomanip>
#include <map>
#include <sstream>
#include <tuple>
#include <utility>

#include "base/descriptor.h"
#include "base/optional_system_calls.h"
#include "base/text/settings_text.h"
#include "resp/inline_request.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"
#include "storage/disk/sync_directory.h"
#include "storage/disk/write_all.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::server {
namespace {

namespace fs = std::filesystem;
using storage::file_operation_error;

// A manifest that lists a missing file, whose name Redis prints when it refuses to start. It must
// be valid, because Redis parses it even with appendonly disabled. As a single file, it is invalid.
constexpr std::string_view kAofPlaceholder =
    "file \"RaftKV has the current data. Start raftkv-server and stop it cleanly, with appendonly "
    "yes, before you start Redis\" seq 1 type b\n";
constexpr char kDraftSuffix[] = ".raftkv-tmp";

// Calls visit(name, field) for each line of the record.
void for_each_record_field(RedisFileRecord& record, auto visit) {
  visit("dump-seen", record.dump.seen);
  visit("dump-written", record.dump.written);
  visit("dump-pending", record.dump.pending);
  visit("dump-time", record.dump_time);
  visit("marker-time", record.marker_time);
  visit("aof-seen", record.aof.seen);
  visit("aof-written", record.aof.written);
  visit("aof-pending", record.aof.pending);
  visit("aof-skipped", record.skipped_aof);
  visit("saved-shard-id", record.saved.shard_id);
  visit("saved-index", record.saved.index);
  visit("importing", record.importing);
  visit("rdb-version", record.server.version);
  visit("clustered", record.clustered);
  visit("may-lower-maxmemory", record.may_lower_maxmemory);
  visit("short-backlens", record.server.has_short_backlens);
  visit("overlapped", record.overlapped);
  visit("evict-only", std::quoted(record.evict_only));
  visit("no-evict", std::quoted(record.no_evict));
}

// Hashes the size and both ends. That suffices because an RDB file ends with its checksum, and
// commands are only appended. An RDB file without a checksum is hashed in full.
std::string file_fingerprint(const std::string& path) {
  constexpr off_t kBlockBytes = 64 << 10;
  constexpr char kUnreadable[] = "unreadable";
  if (!may_exist(path)) return "";
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  const off_t size = ::lseek(file.get(), 0, SEEK_END);
  std::string block(static_cast<size_t>(std::clamp<off_t>(size, 0, kBlockBytes)), '\0');
  uint64_t hash = 0;
  const auto add_block = [&](off_t offset) {
    if (::pread(file.get(), block.data(), block.size(), offset) != std::ssize(block)) return false;
    hash = XXH3_64bits_withSeed(block.data(), block.size(), hash);
    return true;
  };
  const off_t last_block = size - std::ssize(block);
  if (!add_block(last_block)) return kUnreadable;
  const bool has_checksum = !block.ends_with(std::string(sizeof(uint64_t), '\0'));
  for (off_t offset = 0; offset < last_block; offset += has_checksum ? size : kBlockBytes) {
    if (!add_block(offset)) return kUnreadable;
  }
  return fmt::format("{}-{:016x}", size, hash);
}

// Each line has pairs of words, such as "file NAME seq 1 type b".
Result<std::vector<std::string>> parse_manifest(std::string_view text,
                                                const std::string& directory) {
  std::vector<std::string> files;
  bool has_base = false;
  size_t number = 0;
  for (const std::string_view line : settings_text::lines_of(text)) {
    ++number;
    if (settings_text::trimmed(line).empty() || line.starts_with('#')) continue;
    std::vector<std::string_view> words;
    std::string unquoted;
    const bool is_split = resp::split_inline(line, words, unquoted);
    std::map<std::string_view, std::string_view> fields;
    for (size_t i = 0; is_split && i + 1 < words.size(); i += 2) fields[words[i]] = words[i + 1];
    const std::string_view name = fields["file"];
    const std::string_view type = fields["type"];
    if (type == "h") continue;  // replaced by a rewrite
    const bool is_base = type == "b" && !std::exchange(has_base, true);
    if (name.empty() || name.contains('/') || (!is_base && type != "i"))
      return std::unexpected(fmt::format("line {} is invalid", number));
    files.insert(is_base ? files.begin() : files.end(), fs::path(directory) / name);
  }
  if (files.empty()) return std::unexpected("it lists no files");
  return files;
}

std::string quote_for_manifest(const std::string& name) {
  if (name.find_first_of(" \t\"'\\") == std::string::npos) return name;
  return (std::ostringstream() << std::quoted(name)).str();
}

// The kernel grants a read lease only if nobody has the file open for writing, in any container.
bool is_open_for_writing(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  // Network file systems refuse leases for other reasons, too.
  constexpr uint32_t kNetworkFileSystems[] = {0x6969, 0xff534d42, 0xfe534d42};  // NFS, CIFS, SMB2
  struct statfs system{};
  if (::fstatfs(file.get(), &system) != 0 ||
      std::ranges::count(kNetworkFileSystems, static_cast<uint32_t>(system.f_type)) != 0)
    return false;
  // A writer that breaks the lease would otherwise end this process with SIGIO.
  ::fcntl(file.get(), F_SETSIG, SIGURG);
  return ::fcntl(file.get(), F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
}

Result<> sync_parent(const std::string& path) {
  return storage::sync_directory(("." / fs::path(path)).parent_path());
}

// Compares every byte, unlike a fingerprint, because the original is about to be replaced. Syncs
// the copy, whose writer may have crashed.
bool is_durable_copy(const std::string& original, const std::string& copy) {
  constexpr int kFlags = O_RDONLY | O_NONBLOCK | O_CLOEXEC;
  constexpr size_t kBlockBytes = size_t{64} << 10;
  const Descriptor first(::open(original.c_str(), kFlags));
  const Descriptor second(::open(copy.c_str(), kFlags | O_NOFOLLOW));
  std::string expected(kBlockBytes, '\0');
  std::string actual(kBlockBytes, '\0');
  while (true) {
    const ssize_t bytes = ::read(first.get(), expected.data(), kBlockBytes);
    if (bytes < 0 || ::read(second.get(), actual.data(), kBlockBytes) != bytes ||
        actual != expected)
      return false;
    if (bytes == 0) return ::fsync(second.get()) == 0 && sync_parent(copy).has_value();
  }
}

// The first name that is free or already has a copy. Otherwise, each run would add another copy of
// a file that cannot be replaced, such as a mount point.
std::string name_for_original(const std::string& path,
                              const std::function<bool(const std::string&)>& has_copy) {
  std::string name = path + ".original";
  for (int number = 2; may_exist(name) && !has_copy(name); ++number)
    name = fmt::format("{}.original-{}", path, number);
  return name;
}

// The file keeps its old name until it is replaced, because Redis would otherwise start empty after
// a crash. Some file systems have no hard links.
Result<> link_or_copy(const std::string& from, const std::string& to) {
  if (::link(from.c_str(), to.c_str()) == 0) return sync_parent(to);
  std::error_code error;
  fs::copy_file(from, to, error);
  const Descriptor copy(::open(to.c_str(), O_RDONLY | O_CLOEXEC));
  if (!error && ::fsync(copy.get()) == 0) return sync_parent(to);
  const int reason = error ? error.value() : errno;
  ::unlink(to.c_str());
  return file_operation_error("preserve", from, reason);
}

Result<> copy_to_new_folder(const std::vector<std::string>& files, const std::string& folder) {
  if (::mkdir(folder.c_str(), 0700) != 0) return file_operation_error("create", folder);
  Result<> kept = sync_parent(folder);
  for (const std::string& file : files) {
    if (kept && may_exist(file)) kept = link_or_copy(file, folder / fs::path(file).filename());
  }
  if (std::error_code unused; !kept) fs::remove_all(folder, unused);
  return kept;
}

Result<> rename_draft(const std::string& path) {
  if (::rename((path + kDraftSuffix).c_str(), path.c_str()) != 0)
    return file_operation_error("replace", path);
  return sync_parent(path);
}

// True if commands may follow the RDB data, which ends with a checksum.
bool may_end_with_command(const std::string& path) {
  std::string end(2, '\0');
  std::ifstream(path, std::ios::binary).seekg(-2, std::ios::end).read(end.data(), 2);
  return end == "\r\n";
}

RedisFiles::Content text_content(std::string_view text) {
  return [text](const storage::WritePiece& write) { return write(text); };
}

}  // namespace

bool may_exist(const std::string& path) {
  std::error_code unused;
  return fs::symlink_status(path, unused).type() != fs::file_type::not_found;
}

int64_t modification_time(const std::string& path) {
  std::error_code unused;
  return fs::last_write_time(path, unused).time_since_epoch().count();
}

RdbOrigin read_rdb_origin(const std::string& path) {
  // The fields come first, and a large key after them must not be read.
  std::string start(512, '\0');
  auto file = storage::RdbFile::open(path);
  start.resize(file ? file->read(start.data(), start.size()).value_or(0) : 0);
  storage::ViewSource source(start);
  storage::RdbReader reader(source);
  RdbOrigin origin;
  bool is_valkey_9_0 = false;  // has the same RDB version as 9.1
  auto item = reader.next();
  for (; item == storage::RdbReader::Item::kAux; item = reader.next()) {
    origin.is_stock |= reader.name().starts_with("aof-");
    is_valkey_9_0 |= reader.name() == "valkey-ver" && reader.value().starts_with("9.0.");
  }
  origin.is_empty = item == storage::RdbReader::Item::kEnd;
  const unsigned version = reader.version();
  origin.server = {.version = version,
                   .has_short_backlens = origin.is_stock && !is_valkey_9_0 &&
                                         version >= storage::rdb::kVersionWithNewerStreams};
  return origin;
}

std::string RedisPaths::manifest() const {
  return aof_directory / fs::path(single_aof + ".manifest").filename();
}

std::string RedisPaths::last_dump() const {
  return fs::path(manifest()).replace_extension(".last-dump");
}

// --- the record ----------------------------------------------------------------------------------

RedisFiles::RedisFiles(RedisPaths paths, unsigned umask)
    : paths_(std::move(paths)), umask_(umask) {}

Result<RedisFiles> RedisFiles::open(RedisPaths paths, unsigned umask) {
  RedisFiles files(std::move(paths), umask);
  const std::string path = files.paths_.record();
  if (!may_exist(path)) return files;
  const auto text = settings_text::read(path);
  if (!text) return std::unexpected(fmt::format("could not read {}: {}", path, text.error().text));
  files.stored_ = *text;
  for (const std::string_view line : settings_text::lines_of(*text)) {
    for_each_record_field(files.record_, [line](std::string_view name, auto&& field) {
      std::istringstream words{std::string(line)};
      if (std::string first; words >> first && first == name) words >> field;
    });
  }
  return files;
}

Result<> RedisFiles::store_record() {
  std::ostringstream text;
  for_each_record_field(record_, [&text](std::string_view name, const auto& field) {
    text << name << ' ' << field << '\n';
  });
  if (text.view() == stored_) return {};
  stored_.clear();  // after a failure, the file may have either content
  RAFTKV_TRY(storage::replace_file(paths_.record(), text.view()));
  stored_ = text.str();
  return {};
}

Result<> RedisFiles::write_import_marker() const {
  if (may_exist(paths_.import_marker())) return {};
  return storage::replace_file(
      paths_.import_marker(),
      fmt::format("RaftKV keeps the current data in {}.\n", paths_.data_dir));
}

// --- examining the files -------------------------------------------------------------------------

std::string RedisFiles::dump_fingerprint() const {
  return file_fingerprint(paths_.dump);
}

bool RedisFiles::dump_is_unknown() const {
  const std::string print = dump_fingerprint();
  return !print.empty() && !record_.dump.is_own(print) && print != record_.dump.seen;
}

// In a copy of the whole directory, the time of the marker has changed, too.
bool RedisFiles::dump_was_rewritten() const {
  return record_.dump.pending.empty() && record_.dump_time != modification_time(paths_.dump) &&
         record_.marker_time == modification_time(paths_.import_marker());
}

void RedisFiles::remember_dump_time() {
  record_.dump_time = modification_time(paths_.dump);
  record_.marker_time = modification_time(paths_.import_marker());
}

std::string RedisFiles::aof_path() const {
  return !may_exist(paths_.manifest()) && may_exist(paths_.single_aof) ? paths_.single_aof
                                                                       : paths_.manifest();
}

std::string RedisFiles::own_base() const {
  return fs::path(paths_.manifest()).replace_extension(".raftkv.base.rdb");
}

std::string RedisFiles::manifest_fingerprint(std::string_view text) const {
  std::string all(text);
  for (const std::string& file :
       parse_manifest(text, paths_.aof_directory).value_or(std::vector<std::string>()))
    all += file_fingerprint(file) + " ";
  return fmt::format("{:016x}", XXH3_64bits(all.data(), all.size()));
}

std::string RedisFiles::aof_fingerprint() const {
  const std::string path = aof_path();
  if (path == paths_.single_aof) return file_fingerprint(path);
  // Files that have lost their manifest must not pass for an empty dataset.
  if (!may_exist(path) && files_beside_manifest().empty()) return "";
  return manifest_fingerprint(settings_text::read(path).value_or(""));
}

Result<std::vector<std::string>> RedisFiles::aof_parts() const {
  const std::string path = aof_path();
  if (path == paths_.single_aof) return std::vector{path};
  const auto text = settings_text::read(path);
  auto parts = text ? parse_manifest(*text, paths_.aof_directory) : std::unexpected(text.error());
  if (!parts) return std::unexpected(fmt::format("{}: {}", path, parts.error().text));
  return parts;
}

// Includes files that the manifest does not list, because Redis would append to them later. The
// directory may also have the files of other instances.
std::vector<std::string> RedisFiles::files_beside_manifest() const {
  const auto listed = aof_parts().value_or(std::vector<std::string>());
  std::vector<std::string> files;
  std::error_code error;
  for (fs::directory_iterator it(paths_.aof_directory, error), end; !error && it != end;
       it.increment(error)) {
    const fs::path stem = it->path().stem();  // such as appendonly.aof.1.incr
    const bool is_part = (stem.extension() == ".base" || stem.extension() == ".incr") &&
                         stem.stem().stem() == fs::path(paths_.single_aof).filename();
    if (is_part || std::ranges::count(listed, it->path().string()) != 0)
      files.push_back(it->path());
  }
  return files;
}

bool RedisFiles::aof_is_placeholder() const {
  std::error_code unused;
  return fs::file_size(aof_path(), unused) == kAofPlaceholder.size() &&
         settings_text::read(aof_path()).value_or("") == kAofPlaceholder;
}

bool RedisFiles::aof_is_in_use() const {
  return std::ranges::any_of(aof_parts().value_or(std::vector<std::string>()), is_open_for_writing);
}

// --- changing the files --------------------------------------------------------------------------

// Writes the draft of `path`, with the owner and the permissions of the file `model`.
Result<> RedisFiles::write_draft(const std::string& path, const std::string& model,
                                 const Content& content) const {
  const std::string draft = path + kDraftSuffix;
  ::unlink(draft.c_str());
  const Descriptor file(::open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file.valid()) return file_operation_error("create", draft);
  struct stat old{};
  const bool has_model = ::stat(model.c_str(), &old) == 0;
  // Failures are ignored, because some file systems have neither owners nor permissions.
  const bool is_root = ::geteuid() == 0;
  if (has_model && (!avoid_optional_system_calls || (is_root && old.st_uid != 0)))
    std::ignore = ::fchown(file.get(), is_root ? old.st_uid : ::geteuid(), old.st_gid);
  ::fchmod(file.get(), has_model ? old.st_mode & 0777 : 0666 & ~umask_);
  // Each piece is synced, so that the log's syncs never wait behind much data.
  return content([&](std::string_view piece) -> Result<> {
    if (storage::write_all(file.get(), piece) && ::fsync(file.get()) == 0) return {};
    return file_operation_error("write", draft);
  });
}

void RedisFiles::remove_drafts() const {
  for (const std::string& path : {paths_.dump, aof_path(), own_base(), paths_.last_dump()})
    ::unlink((path + kDraftSuffix).c_str());
}

Result<> RedisFiles::publish(const std::string& path, const std::string& print,
                             KnownVersions& known, const SavedPosition& position) {
  RAFTKV_TRY(write_import_marker());
  known.pending = print;
  RAFTKV_TRY(store_record());
  RAFTKV_TRY(rename_draft(path));
  known.accept(print);
  if (path == paths_.dump) remember_dump_time();
  record_.saved = position;
  return store_record();
}

Result<> RedisFiles::preserve_dump() {
  const std::string print = dump_fingerprint();
  if (record_.dump.is_own(print)) record_.dump.accept(print);  // it may be only pending
  if (print.empty() || record_.dump.is_own(print) || print == preserved_dump_) return {};
  const std::string original = name_for_original(
      paths_.dump, [this](const std::string& name) { return is_durable_copy(paths_.dump, name); });
  if (!may_exist(original)) RAFTKV_TRY(link_or_copy(paths_.dump, original));
  preserved_dump_ = print;
  record_.overlapped |= print != record_.dump.seen;
  LOG(WARNING) << "replacing " << paths_.dump << "; the original is kept as " << original
               << (print == record_.dump.seen
                       ? ""
                       : ". ANOTHER PROGRAM HAS WRITTEN THAT FILE while this node was running, so "
                         "it may have writes that this node lacks. If a Redis still runs in this "
                         "directory, stop it");
  return {};
}

Result<> RedisFiles::write_dump(const Content& content, const SavedPosition& position) {
  const std::string& path = paths_.dump;
  if (path.empty()) return std::unexpected("dbfilename is empty");
  const std::string withdrawn = path + kWithdrawnSuffix;
  RAFTKV_TRY(write_draft(path, may_exist(path) ? path : withdrawn, content));
  RAFTKV_TRY(preserve_dump());
  RAFTKV_TRY(publish(path, file_fingerprint(path + kDraftSuffix), record_.dump, position));
  preserved_dump_.clear();
  ::unlink(withdrawn.c_str());
  return {};
}

Result<> RedisFiles::write_last_dump(const Content& content) const {
  const std::string path = paths_.last_dump();
  const std::string draft = path + kDraftSuffix;
  ::unlink(draft.c_str());
  // The directory may be on another file system, or on one without hard links.
  if (::link(paths_.dump.c_str(), draft.c_str()) != 0)
    RAFTKV_TRY(write_draft(path, paths_.dump, content));
  return rename_draft(path);
}

void RedisFiles::remove_last_dump() const {
  ::unlink(paths_.last_dump().c_str());
}

Result<> RedisFiles::withdraw_dump() {
  const std::string& path = paths_.dump;
  if (!may_exist(path)) return {};
  RAFTKV_TRY(preserve_dump());
  const std::string withdrawn = path + kWithdrawnSuffix;
  if (::rename(path.c_str(), withdrawn.c_str()) != 0) return file_operation_error("rename", path);
  LOG(WARNING) << "renamed " << path << " to " << withdrawn
               << ", because only the leader of a cluster without "
               << "shards keeps it current. Use 'raftkv-cli backup' to back up a cluster";
  return sync_parent(path);
}

Result<> RedisFiles::preserve_aof(const std::vector<std::string>& files) {
  const std::string print = aof_fingerprint();
  if (print == preserved_aof_) return {};
  const std::string folder =
      name_for_original(paths_.single_aof, [&files](const std::string& name) {
        return std::ranges::all_of(files, [&name](const std::string& file) {
          return !may_exist(file) || is_durable_copy(file, name / fs::path(file).filename());
        });
      });
  if (!may_exist(folder)) RAFTKV_TRY(copy_to_new_folder(files, folder));
  preserved_aof_ = print;
  LOG(WARNING) << "replacing the append-only files; the originals are kept in " << folder;
  return {};
}

Result<> RedisFiles::invalidate_aof() {
  const std::string path = aof_path();
  if (aof_is_in_use()) return std::unexpected(path + " belongs to a Redis that is still running");
  std::vector<std::string> files = files_beside_manifest();
  const bool is_placeholder = aof_is_placeholder();
  const bool is_foreign =
      may_exist(path) && !is_placeholder && !record_.aof.is_own(aof_fingerprint());
  const bool has_own_base = !is_foreign && files == std::vector{own_base()};
  if (is_foreign || (!files.empty() && !has_own_base)) {
    files.push_back(path);
    RAFTKV_TRY(preserve_aof(files));
    files.pop_back();
  }
  if (path != paths_.single_aof && ::mkdir(paths_.aof_directory.c_str(), 0700) == 0) {
    ::chmod(paths_.aof_directory.c_str(), 0755 & ~umask_);
    RAFTKV_TRY(sync_parent(paths_.aof_directory));
  }
  if (!is_placeholder) {
    RAFTKV_TRY(write_draft(path, path, text_content(kAofPlaceholder)));
    // After a crash, the start must be able to tell this placeholder from a restored one.
    if (!is_foreign && may_exist(path)) record_.aof.accept(aof_fingerprint());
    record_.aof.pending = path == paths_.single_aof ? file_fingerprint(path + kDraftSuffix)
                                                    : manifest_fingerprint(kAofPlaceholder);
    if (!record_.aof.written.empty()) RAFTKV_TRY(store_record());
    RAFTKV_TRY(rename_draft(path));
  }
  // No dump is more recent than the base of the last stop.
  if (has_own_base && !may_end_with_command(own_base()) &&
      ::rename(own_base().c_str(), paths_.last_dump().c_str()) == 0)
    files.clear();
  for (const std::string& file : files) {
    if (::unlink(file.c_str()) != 0) return file_operation_error("remove", file);
  }
  preserved_aof_.clear();
  record_.aof = {};
  return store_record();
}

Result<> RedisFiles::write_aof(const Content& content, const SavedPosition& position) {
  RAFTKV_TRY(invalidate_aof());
  const std::string path = aof_path();
  if (path == paths_.single_aof) {
    RAFTKV_TRY(write_draft(path, path, content));
    return publish(path, file_fingerprint(path + kDraftSuffix), record_.aof, position);
  }
  RAFTKV_TRY(write_draft(own_base(), path, content));
  RAFTKV_TRY(rename_draft(own_base()));
  const std::string manifest =
      fmt::format("file {} seq 1 type b\n", quote_for_manifest(fs::path(own_base()).filename()));
  RAFTKV_TRY(write_draft(path, path, text_content(manifest)));
  remove_last_dump();
  return publish(path, manifest_fingerprint(manifest), record_.aof, position);
}

}  // namespace raftkv::server
