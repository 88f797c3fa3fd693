// For the files that declare settings: FIELD(path) says where Config keeps a setting's value.
#pragma once

#include <span>
#include <string>
#include <type_traits>

#include "server/settings/config.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {

inline constexpr uint64_t kKiB = 1024;
inline constexpr uint64_t kMiB = 1024 * kKiB;
inline constexpr uint64_t kGiB = 1024 * kMiB;

template <typename T>
SettingValue value_of(const T& field) {
  if constexpr (std::is_same_v<T, std::string>) {
    return field;
  } else if constexpr (std::is_same_v<T, OutputLimits>) {
    return field.text();
  } else {
    return static_cast<uint64_t>(field);
  }
}

template <typename T>
void assign(T& field, const SettingValue& value) {
  if constexpr (std::is_same_v<T, std::string>) {
    field = std::get<std::string>(value);
  } else if constexpr (std::is_same_v<T, OutputLimits>) {
    field.merge(*OutputLimits::parse(std::get<std::string>(value)));
  } else {
    field = static_cast<T>(std::get<uint64_t>(value));
  }
}

#define FIELD(path)                                                                   \
  {                                                                                   \
    [](const Config& config) { return value_of(config.path); },                       \
        [](Config& config, const SettingValue& value) { assign(config.path, value); } \
  }

// The part of setting_table() that is about ports.
std::span<const SettingSpec> port_settings();
// The part of setting_table() for --node_name, --peers, --announce and --bootstrap.
std::span<const SettingSpec> name_settings();
// The part of setting_table() that is about snapshots.
std::span<const SettingSpec> snapshot_settings();

}  // namespace raftkv::server
