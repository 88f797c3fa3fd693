// Cluster-wide settings. CONFIG SET of such a setting is a write, RAFT.SETTING.
// All nodes change it at the same log index, and nodes that start or join later get it, too.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/config/eviction.h"
#include "server/command/core/command.h"

namespace raftkv::server {

inline constexpr std::string_view kNotifyEvents = "notify-keyspace-events";
// Stands for an eviction list that has never been set, wherever that must differ from an empty one.
inline constexpr std::string_view kUnsetList = "(unset)";

struct SharedSettingValues {
  EventClasses events;  // notify-keyspace-events
  EvictionSettings eviction;

  static std::span<const std::string_view> names();
  // The setting's description in docs/reference/settings.md. `name` must be one of names().
  static std::string_view meaning(std::string_view name);
  // The value as CONFIG GET shows it. `name` must be one of names(), in any case.
  std::string text(std::string_view name) const;
  // The value in a form from which set() restores it.
  std::string exact_text(std::string_view name) const;
  // The first cluster version in which the setting can be set to this valid value.
  static uint32_t cluster_version(std::string_view name, std::string_view value);
  // Parses and sets one of names(). The error is Redis's reason, without "ERR CONFIG SET failed".
  Result<> set(std::string_view name, std::string_view value);
  // Fails if a value needs a later cluster version.
  Result<> check_version(uint32_t version) const;
};

// Validates the cluster-wide settings in a CONFIG SET. Returns the error, or "".
std::string validate_shared_setting(Args config_set);
inline bool is_config_set(const CommandSpec& spec) {
  return (spec.flags & kSetsConfig) != 0;
}
// Returns the RAFT.SETTING command that is logged for the cluster-wide settings in this CONFIG SET;
// nothing if it has none.
std::optional<std::vector<std::string_view>> shared_setting_of(Args config_set);
// Returns the name-value pairs of a CONFIG SET that are per node, not cluster-wide.
std::vector<std::string_view> per_node_setting_pairs(Args config_set);

// Validates RAFT.SETTING name value [name value ...]. Returns the error, or "".
std::string validate_setting(Args args);

}  // namespace raftkv::server
