// The settings of a node that gets its id from the cluster: --node_name, --peers, --announce and
// --bootstrap.
#pragma once

#include <cstdint>
#include <string>

#include "server/settings/config.h"
#include "server/settings/config_error.h"

namespace raftkv::server {

// The placeholder id of a node with --node_name until the cluster assigns one. No Raft message is
// sent under it.
inline constexpr uint64_t kProvisionalId = 999'999;

// Call this after the addresses to listen on are set. Sets Config::announced and Config::peers, and
// with a name also Config::node_id, which it reads from the data directory. The error is one line.
ConfigResult<> set_name(Config& config);

// Returns why `bootstrap` forbids founding a cluster at Unix time `now_s`; empty if it allows it.
std::string why_bootstrap_is_denied(const std::string& bootstrap, uint64_t now_s);
// Deletes the file that `bootstrap` names, if it names one and that is possible.
void delete_bootstrap_file(const std::string& bootstrap);

}  // namespace raftkv::server
