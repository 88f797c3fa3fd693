// The settings for TLS with clients, and the files that they name.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "base/tls/context.h"
#include "server/net/tls_policy.h"

namespace raftkv::server {

struct TlsSettings {
  TlsMode mode = TlsMode::kOff;
  std::string cert_file{};
  std::string key_file{};
  std::string ca_cert_file{};
  tls::Verify auth_clients = tls::Verify::kYes;
  tls::Algorithms algorithms{};

  friend bool operator==(const TlsSettings&, const TlsSettings&) = default;
};

// The TLS settings, with the content of their PEM files as last read. Immutable, so any thread may
// use it.
class Certificates {
 public:
  Certificates() = default;  // TLS is off

  // Reloads the PEM files, which blocks. A changed certificate must be valid at `now_s` (Unix
  // time), and be for `host` if the present one is. At startup no time is passed: the node has no
  // other certificate, and must run for its peers' sake. The error is one line for the operator.
  Result<Certificates> renewed(const TlsSettings& settings, std::optional<uint64_t> now_s,
                               const std::string& host = {}) const;

  // True if TLS is on, and clients that connect to `host` would refuse the certificate.
  bool lacks(const std::string& host) const {
    return context_ && !host.empty() && !context_.is_for_host(host);
  }
  const tls::Expiry& first_expiry() const {
    return context_.first_expiry(settings_.auth_clients != tls::Verify::kNo);
  }
  const TlsSettings& settings() const { return settings_; }
  TlsPortConfig tls_config() const { return {settings_.mode, context_, settings_.auth_clients}; }

  friend bool operator==(const Certificates& one, const Certificates& other) {
    return one.settings_ == other.settings_ && one.files_ == other.files_;
  }

 private:
  TlsSettings settings_;
  tls::Credentials files_;
  tls::Context context_;
};

}  // namespace raftkv::server
