// Cluster-wide settings. CONFIG SET of such a setting is a write, RAFT.SETTING.
// All nodes change it at the same log index, and nodes that start or join later get it, too.
#pragma once

#include <expected>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/config/eviction.h"
#include "server/command/core/command.h"

namespace raftkv::server {

inline constexpr std::string_view kNotifyEvents = "notify-keyspace-events";

struct SharedValues {
  EventClasses events;  // that clients get
  EvictionSettings eviction;

  static std::span<const std::string_view> names();
  // For docs/reference/settings.md. `name` must be one of names().
  static std::string_view meaning(std::string_view name);
  // The value as CONFIG GET shows it. `name` must be one of names(), in any case.
  std::string text(std::string_view name) const;
  // The error is the reason alone, in Redis's words.
  std::expected<void, std::string> set(std::string_view name, std::string_view value);
};

// Returns the error for a CONFIG SET of such a setting; empty if it names none, or is valid.
std::string validate_shared_setting(Args config_set);
inline bool is_config_set(const CommandSpec& spec) {
  return (spec.flags & kSetsConfig) != 0;
}
// The RAFT.SETTING that the log gets instead of this CONFIG SET. Nothing if it changes no such
// setting.
std::optional<std::vector<std::string_view>> shared_setting_of(Args config_set);
// The other names and values of that CONFIG SET, which concern only one node.
std::vector<std::string_view> node_settings_of(Args config_set);

// RAFT.SETTING name value [name value ...]
std::string validate_setting(Args args);

}  // namespace raftkv::server
