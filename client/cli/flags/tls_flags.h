// The flags for TLS with one kind of server, named as in redis-cli.
#pragma once

#include <string>
#include <string_view>

#include "base/error.h"
#include "client/cli/flags/flags.h"
#include "client/cli/flags/local_node.h"
#include "client/connection.h"

namespace raftkv::client {

class TlsFlags {
 public:
  // `prefix`, such as "from_", comes before each flag's name. If it is empty, RAFTKV_CACERT,
  // RAFTKV_CERT and RAFTKV_KEY give the defaults.
  explicit TlsFlags(std::string prefix);

  void declare(Flags& flags);
  // As split_urls(). Any rediss:// turns TLS on for all.
  [[nodiscard]] Result<Urls> read_urls(std::string_view addresses);
  // Fills in what the flags and the environment leave unset from the settings of `node`.
  void complete_from(const LocalNode& node);
  // Reads the files. Each of the flags turns TLS on, so that a forgotten --tls sends no plain text.
  // `warn` is told if the files become unusable later.
  [[nodiscard]] Result<TlsOptions> options(PrintWarning warn = nullptr) const;

 private:
  const std::string prefix_;
  bool on_ = false;
  bool insecure_ = false;
  std::string cacert_;
  std::string cert_;
  std::string key_;
  std::string key_flag_;
  std::string sni_;
};

}  // namespace raftkv::client
