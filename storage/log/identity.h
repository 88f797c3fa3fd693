// A data directory belongs to one cluster, to one node and one incarnation of it, and to one
// process at a time. That is checked before anything in the directory is read or written.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::storage {

// A voter of a cluster's first membership.
struct Founder {
  uint64_t id = 0;
  uint64_t incarnation = 0;  // of its data directory
  std::string context{};     // as in raft::Membership; one line. Empty on a node that has joined

  friend bool operator==(const Founder&, const Founder&) = default;
};

struct Identity {
  std::string shard_id{};  // 40 hexadecimal characters; empty until the cluster is founded
  uint64_t node_id = 0;
  uint64_t incarnation = 0;  // random, made with the directory: a wiped node is a different one
  std::vector<Founder> founders{};  // sorted by id; empty until the node has met its cluster
  // The digest of the --import_rdb file with which this node founds, or has founded, its cluster;
  // one line. Empty if there is no such file.
  std::string import_digest{};
  bool import_pending = false;  // the cluster is founded, but the log does not have that file yet

  bool has_cluster() const { return !shard_id.empty(); }
  friend bool operator==(const Identity&, const Identity&) = default;
};

// True if `text` has the form of a shard ID: 40 hexadecimal characters.
bool is_shard_id(std::string_view text);

// The lock on a data directory. Destroying this releases it, and so does the exit of the process.
class DirectoryLock {
 public:
  virtual ~DirectoryLock() = default;
};

struct OpenedDirectory {
  Identity identity;
  bool created = false;  // the directory was new or empty
  std::unique_ptr<DirectoryLock> lock;
};

// Creates `path` for `wanted` if it is missing. Otherwise checks that it belongs to the node
// `wanted.node_id`, and reads the rest of the identity from it. The error is one line for the
// operator: what is wrong (locked by pid N, another node's, not a data directory and not empty, not
// writable, damaged identity) and what to do.
Result<OpenedDirectory> open_data_directory(const std::string& path, const Identity& wanted);

// Reads a data directory's identity without locking it, so the result is only a hint until the
// directory is opened. nullopt if `path` is missing or has no identity. The error is one line.
Result<std::optional<Identity>> peek_identity(const std::string& path);

// Like open_data_directory(), but never creates one. The error is one line.
Result<OpenedDirectory> open_existing_directory(const std::string& path, uint64_t node_id);

// Fails if a log was there once and is missing now. It must not be created again, because this
// node's vote was in it. The error is one line: what is missing and what to do. Call this before
// the log of a locked directory is opened.
Result<> check_log_is_not_lost(const std::string& path);
// Records durably that there is a log: if it is missing later, that is an error. Call this after
// the log of a locked directory was opened, and before the node promises anything.
Result<> mark_log_created(const std::string& path);

// These two empty a data directory without deleting anything: its files go into a new folder
// "removed-N" in it. The first only records the request durably, and its caller holds the
// lock. Call the second before each start, without the lock. It also completes what a crash has
// interrupted. It returns the folder's path, or an empty text if nothing was wanted.
Result<> begin_setting_aside(const std::string& path);
Result<std::string> finish_setting_aside(const std::string& path);
// Both steps at once, for a directory that is not in use. An empty text: it has no identity.
Result<std::string> set_aside(const std::string& path);

// Gives a directory another identity. The caller holds the lock. After a crash either
// the old or the new identity is there, complete.
Result<> rewrite_identity(const std::string& path, const Identity& identity);

}  // namespace raftkv::storage
