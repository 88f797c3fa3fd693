// CONFIG: the settings of the node under Redis's names.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/table/host.h"

namespace raftkv::server {

std::span<const CommandSpec> config_subcommands();

// The host's settings, and fixed values for settings of Redis that tools ask for, sorted by name.
// If both have the same name, the host's value counts.
std::vector<Setting> all_settings(const Host& host);

// Empty if there is no such setting.
std::string setting_value(const Host& host, std::string_view name);
// 0 if there is no such setting, or its value is not a number.
uint64_t number_setting(const Host& host, std::string_view name);

}  // namespace raftkv::server
