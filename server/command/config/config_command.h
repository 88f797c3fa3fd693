// CONFIG: the settings of the node under Redis's names.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/host.h"

namespace raftkv::server {

std::span<const CommandSpec> config_subcommands();

// Applies CONFIG SET's name-value `pairs` to this node, all or none. None may be a cluster-wide
// setting. Returns the error, or "".
std::string change_node_settings(Host& host, const ClientState& client, Args pairs);
std::string config_set_failure(std::string_view name, std::string_view reason);

// The port that INFO and CONFIG GET report. A TCP client of the standalone port gets the port that
// it has connected to, because the client port would treat it as a cluster client.
std::string reported_port(const Host& host, const ClientState& client);

// Empty if there is no such setting.
std::string setting_value(const Host& host, std::string_view name);

}  // namespace raftkv::server
