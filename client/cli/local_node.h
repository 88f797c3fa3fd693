// How to reach the cluster from the machine of a node, by that node's settings file.
#pragma once

#include <expected>
#include <optional>
#include <string>

namespace raftkv::client {

// A file that this user can't read is left out.
struct LocalNode {
  std::string nodes{};  // for parse_addresses(): this node first, then the others in `cluster`
  // Of the user `default`. Both are empty if it has none.
  std::string password{};
  std::string password_file{};
  // The files are empty without `tls`, and the last two also if clients need no certificate.
  bool tls = false;
  std::string cacert{};
  std::string cert{};
  std::string key{};
};

// Reads the file that RAFTKV_CONFIG names, or else /etc/raftkv/raftkv.conf. Nothing if the variable
// is not set and that file does not exist. The error begins with the name of the file.
[[nodiscard]] std::expected<std::optional<LocalNode>, std::string> find_local_node();

}  // namespace raftkv::client
