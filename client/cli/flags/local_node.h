// How to reach the cluster from the machine of a node, by that node's settings file.
#pragma once

#include <optional>
#include <string>

#include "base/error.h"

namespace raftkv::client {

// The path of a password, CA or key file is left empty if this user can't read that file.
struct LocalNode {
  std::string nodes{};  // for parse_addresses(): this node first, then the others in `cluster`
  // The node's `requirepass` and `requirepass_file`; empty if they are not set.
  std::string password{};
  std::string password_file{};
  // The paths are empty without `tls`; `cert` and `key` also if clients need no certificate.
  bool tls = false;
  std::string cacert{};
  std::string cert{};
  std::string key{};
};

// Reads the file that RAFTKV_CONFIG names, or else /etc/raftkv/raftkv.conf, or the first
// /etc/raftkv/shard-N.conf if only raftkv@N.service is used. Nothing if the variable
// is not set and that file does not exist. The error begins with the name of the file.
[[nodiscard]] Result<std::optional<LocalNode>> find_local_node();

// Returns `nodes`, with the TLS settings of that file or of a shard-N.conf beside it, if one of
// these files lists one of the addresses. Other servers may have other settings.
LocalNode with_local_tls(const std::string& nodes);

}  // namespace raftkv::client
