// How the ports of one kind treat TLS. TLS and plain text share a port, and the first bytes of a
// connection tell them apart. A change concerns only the connections that come after it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "base/tls/context.h"
#include "base/tls/stream.h"

namespace raftkv::server {

enum class TlsMode : uint8_t { kOff, kAllow, kRequire };

struct TlsPortConfig {
  TlsMode mode = TlsMode::kOff;
  tls::Context context{};  // needed unless the mode is kOff
  tls::Verify clients = tls::Verify::kNo;
};

// Main thread only. It must outlive its ports.
struct TlsPolicy {
  TlsPortConfig config{};
  std::string_view plain_refusal{};  // the reply to plain text while TLS is required
  uint64_t handshake_timeout_ms = 30'000;
  // How many connections may be in their handshake now, on all of these ports together. Each port
  // has TlsAcceptor::kHandshakesMin in any case.
  std::function<size_t()> handshakes_max = [] { return 0; };

  // Kept by the ports.
  size_t handshakes = 0;
  uint64_t failures = 0;  // of handshakes; also plain text that was refused
  // Its use_count() counts the plain connections: each holds a copy, which moves with its socket.
  std::shared_ptr<const void> plaintext_count_token = std::make_shared<char>();

  size_t plain_connections() const {
    return static_cast<size_t>(plaintext_count_token.use_count() - 1);
  }
};

}  // namespace raftkv::server
