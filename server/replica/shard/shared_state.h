// The users, libraries and cluster-wide settings, which are equal on all shards, in the form in
// which one shard passes them to another.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class SharedState {
 public:
  explicit SharedState(const StateMachine& state);
  // Nothing if the bytes are damaged.
  static std::optional<SharedState> decode(std::string_view bytes);
  std::string encode() const;

  uint64_t version() const { return version_; }
  // The commands, as the log has them, that turn `old` into this state.
  std::vector<std::vector<std::string>> commands_from(const SharedState& old) const;

 private:
  using ByName = std::map<std::string, std::string>;
  SharedState() = default;

  uint64_t version_ = 0;
  uint64_t definitions_version_ = 0;  // these two: see ShardRecord
  bool definitions_settled_ = false;
  ByName users_;  // their encoded rules. Empty while each node uses its own aclfile
  ByName settings_;
  ByName library_codes_;
  ByName library_functions_;
};

// The reply to a change of libraries or settings that `state` has already; else nothing. Cluster
// clients send such a change to all shards, and it must succeed at each.
std::optional<std::string> reply_if_unchanged(const StateMachine& state, const CommandSpec& spec,
                                              Args args);

}  // namespace raftkv::server
