// Decides how a live migration treats each command of the source's replication stream. Replaying a
// write whose result differs between servers would silently give wrong data, so the rules are pure
// functions that can be tested without a server. A command always has at least its name.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::client {

using Arguments = std::vector<std::string>;

// The ways in which a source server is known to behave differently from RaftKV.
struct SourceTraits {
  bool has_other_hll_limit = false;       // converts sparse HyperLogLogs at another size
  bool has_other_bloom_defaults = false;  // may give new Bloom filters another size
  bool has_valkey_json = false;           // setting a document's root removes its TTL
};

struct ReplayRule {
  enum class Action : uint8_t {
    kReplay,    // gives the same result as at the source
    kCopyKeys,  // the result may differ, so its keys are copied from the source again
    kSkip,      // changes no key
    kFlushAll,
    kFlushDatabase,
    kSwapDatabases,
  };
  // What the command may do to streams with consumer groups.
  enum class Groups : uint8_t { kNothing, kCreates, kMoves };

  friend bool operator==(const ReplayRule&, const ReplayRule&) = default;

  Action action = Action::kReplay;
  Groups groups = Groups::kNothing;
  // The state of the replication stream after SELECT, MULTI or EXEC.
  std::optional<uint32_t> selected_database{};
  std::optional<bool> in_transaction{};
  // Similar calls can change a key at the source without being replicated.
  bool has_unreplicated_effects = false;
  // If the command cannot be replayed from one shard of several, the reason; otherwise empty.
  std::string_view cross_shard_change{};
  // Keys whose TTL must be removed before the command is replayed.
  std::vector<std::string> keys_to_persist{};
};

ReplayRule replay_rule(const Arguments& command, const SourceTraits& source);

// What must be copied again when a write is not replayed.
struct RecopyRule {
  friend bool operator==(const RecopyRule&, const RecopyRule&) = default;

  bool may_write_other_keys = false;  // than those that it declares
  bool only_deletes = false;
  std::optional<uint32_t> destination_database{};  // of the last key, for MOVE and COPY
};

// `usual_name` and `may_name_database` come from KeyReader, as the source may rename commands.
RecopyRule recopy_rule(const Arguments& command, std::string_view usual_name,
                       bool may_name_database);

// Where the keys of `database` are after FLUSHALL, FLUSHDB or SWAPDB has run with the database
// `selected`. Returns nothing if they are deleted.
std::optional<uint32_t> database_after(const Arguments& command, uint32_t selected,
                                       uint32_t database);

}  // namespace raftkv::client
