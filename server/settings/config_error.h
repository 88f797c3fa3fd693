// An error in a node's configuration. It names the setting at fault, so that the message can point
// to the line of the configuration file.
#pragma once

#include <expected>
#include <string>
#include <string_view>
#include <utility>

namespace raftkv::server {

struct ConfigError {
  std::string setting;  // such as "listen"; empty if no single setting is at fault
  std::string text;     // one line for the operator
};

template <typename T = void>
using ConfigResult = std::expected<T, ConfigError>;

inline std::unexpected<ConfigError> bad_setting(std::string_view setting, std::string text) {
  return std::unexpected(ConfigError{std::string(setting), std::move(text)});
}

}  // namespace raftkv::server
