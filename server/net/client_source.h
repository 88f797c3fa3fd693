// The address of a client, as seen by the node that accepted its connection. That node may proxy
// the client to the leader.
#pragma once

#include <cstdint>
#include <string>

namespace raftkv::server {

// What protects a client's connection. The numbers are sent to peers.
enum class ClientChannel : uint8_t {
  kTrusted = 0,  // TLS with a verified certificate, or a unix socket
  kAnonymousTls = 1,
  kPlain = 2,
};

struct ClientSource {
  std::string address{};           // of the client: "10.0.0.7:51234"
  std::string local_address{};     // of the node: where the client has connected
  bool from_loopback = false;      // the client runs on the same machine as that node
  bool password_required = false;  // by that node, if it proxies the client
  std::string certificate_name{};  // tls::Stream::verified_name(), as that node has found it
  ClientChannel channel = ClientChannel::kTrusted;
  bool wants_login_report = false;  // that node asks for MultiplexedStream::report_login()
};

// Whether the other end of a connection is the client, or a node that proxies it.
enum class ClientRoute : uint8_t { kDirect, kProxied };

}  // namespace raftkv::server
