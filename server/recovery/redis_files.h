// The dump and the append-only files (AOF) of a Redis that this node has replaced, and the node's
// record of which versions of them it knows. See docs/internals/redis-files.md.
//
// All functions block. An object is for one thread at a time. Errors are one line for the operator.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "storage/snapshot/rdb/rdb_valkey.h"

namespace raftkv::server {

// A file beside the dump that shows that there has been a data directory. Release 1.2 reads it,
// too.
inline constexpr char kImportMarkerSuffix[] = ".imported";
// RedisFiles::withdraw_dump() appends this to the name of the dump.
inline constexpr char kWithdrawnSuffix[] = ".raftkv-outdated";
// RedisFileRecord, in the data directory.
inline constexpr char kRedisFileRecord[] = "/.redis-files";

struct RedisPaths {
  std::string dump;
  std::string aof_directory;
  std::string single_aof;  // the only append-only file before Redis 7
  std::string data_dir;

  std::string manifest() const;
  // The data of the last save while the manifest is a placeholder, for jobs that copy only
  // `aof_directory`.
  std::string last_dump() const;
  std::string import_marker() const { return dump + kImportMarkerSuffix; }
  std::string record() const { return data_dir + kRedisFileRecord; }
};

// Fingerprints of one of the files; empty: none.
struct KnownVersions {
  std::string seen{};     // another program's file, which needs no further decision
  std::string written{};  // by this node
  std::string pending{};  // recorded before the rename, which a crash may or may not have prevented

  bool is_own(const std::string& print) const {
    return !print.empty() && (print == written || print == pending);
  }
  // Forgets all other versions, so that putting one of them back counts as a change.
  void accept(const std::string& print) {
    *this = is_own(print) ? KnownVersions{.written = print} : KnownVersions{.seen = print};
  }
};

// The log index of imported data. All writes come after it.
inline constexpr uint64_t kImportIndex = 1;

// A position in the log with this shard ID.
struct SavedPosition {
  std::string shard_id{};
  uint64_t index = 0;
};

struct RedisFileRecord {
  KnownVersions dump{};
  KnownVersions aof{};
  int64_t dump_time = 0;  // modification times of the dump and of the import marker
  int64_t marker_time = 0;
  std::string skipped_aof{};    // see StartFacts::File::kSkipped
  SavedPosition saved{};        // of the last file that was written or imported
  std::string importing{};      // Identity::import_digest of an import that may not have finished
  storage::RdbTarget server{};  // that this node has replaced
  bool clustered = false;       // the node has or has had other members or shards
  bool may_lower_maxmemory = false;  // false in a directory that release 1.2 has filled
  // A Redis may have run beside this node, so its files may lack writes that the node has saved.
  bool overlapped = false;
  // The eviction lists of the data that the last import has replaced.
  std::string evict_only{};
  std::string no_evict{};
};

// What the start of an RDB file says about its writer. The version is 0 if it is not such a file.
struct RdbOrigin {
  storage::RdbTarget server{};
  bool is_stock = false;  // false if RaftKV has written the file
  bool is_empty = false;  // it has neither keys nor functions
};
RdbOrigin read_rdb_origin(const std::string& path);

// True also for a dangling link, or a file that cannot be examined.
bool may_exist(const std::string& path);
// Only for comparisons; the same for all missing files.
int64_t modification_time(const std::string& path);

class RedisFiles {
 public:
  // Passes the bytes of an RDB file to its argument.
  using Content = std::function<Result<>(const storage::WritePiece&)>;

  // Reads the record, if there is one. `umask` applies to files that replace no other.
  static Result<RedisFiles> open(RedisPaths paths, unsigned umask);

  const RedisPaths& paths() const { return paths_; }
  RedisFileRecord& record() { return record_; }
  const RedisFileRecord& record() const { return record_; }
  // Makes the changes of record() durable.
  Result<> store_record();
  Result<> write_import_marker() const;

  // These identify the content. They are empty if there is no such file.
  std::string dump_fingerprint() const;
  std::string aof_fingerprint() const;
  // True if another program has written the dump since the node's start accepted it.
  bool dump_is_unknown() const;
  // True if the dump was written since remember_dump_time(), even with the same content.
  bool dump_was_rewritten() const;
  void remember_dump_time();
  // The manifest, or else the single file if that exists.
  std::string aof_path() const;
  // The files with data, in the order of their replay.
  Result<std::vector<std::string>> aof_parts() const;
  bool aof_is_placeholder() const;
  // True if another process has one of the files open for writing.
  bool aof_is_in_use() const;

  // Each of these is atomic, and first preserves what this node has not written.
  Result<> write_dump(const Content& content, const SavedPosition& position);
  Result<> write_aof(const Content& content, const SavedPosition& position);
  // Makes RedisPaths::last_dump() a hard link to the dump, or else a file with `content`.
  Result<> write_last_dump(const Content& content) const;
  void remove_last_dump() const;
  // Replaces the append-only files with a placeholder, with which Redis refuses to start.
  Result<> invalidate_aof();
  // Renames the dump, so that a job which copies it fails.
  Result<> withdraw_dump();
  // Deletes what a failure or a crash has left of an unfinished file.
  void remove_drafts() const;

 private:
  RedisFiles(RedisPaths paths, unsigned umask);

  std::string own_base() const;
  std::string manifest_fingerprint(std::string_view text) const;
  std::vector<std::string> files_beside_manifest() const;
  Result<> preserve_dump();
  Result<> preserve_aof(const std::vector<std::string>& files);
  Result<> write_draft(const std::string& path, const std::string& model,
                       const Content& content) const;
  Result<> publish(const std::string& path, const std::string& print, KnownVersions& known,
                   const SavedPosition& position);

  RedisPaths paths_;
  unsigned umask_;
  RedisFileRecord record_;
  std::string stored_;  // the text of the record on the disk
  // Fingerprints, so that retries after a failure do not preserve the same files again.
  std::string preserved_dump_;
  std::string preserved_aof_;
};

}  // namespace raftkv::server
