// The settings and limits of client connections.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/net/output_limits.h"

namespace raftkv::server {

inline constexpr int kClientBacklog = 1024;

struct ClientOptions {
  bool listens = true;  // false: there is no client port, and clients come only from other ports
  std::string listen_host;
  uint16_t listen_port = 0;  // 0: any free one, see ClientListener::port()
  // While no password is set, only clients on this machine are served.
  bool protected_mode = true;
  // A client is logged in as the user that has the common name of its certificate.
  bool certificate_names_user = false;
  size_t clients_max = 10'000;
  // As in Valkey, the main thread counts: with 1 there are no I/O threads.
  size_t io_threads = 1;
  // Clients move to the I/O threads in a turn that serves at least this many. Fewer are served
  // sooner by the main thread itself.
  size_t io_threads_clients_min = 4;
  // TCP keepalive, in seconds (Redis's tcp-keepalive). 0: off.
  unsigned keepalive_s = 300;
  OutputLimits output_limits = kDefaultOutputLimits;  // has all classes
  // Back-pressure: while a client has more than output_bytes_soft of unread replies, its next
  // commands wait. A client with more than output_bytes_hard of them is disconnected if it reads
  // nothing for output_stall_ms.
  size_t output_bytes_soft = size_t{1} << 20;
  size_t output_bytes_hard = size_t{256} << 20;
  uint64_t output_stall_ms = 10'000;
  // While other clients wait for memory, a client that holds some is disconnected if it transfers
  // nothing for hold_stall_ms, or does not finish its request or reply within hold_ms.
  uint64_t hold_stall_ms = 3000;
  uint64_t hold_ms = 10'000;
  size_t query_buffer_bytes_max = size_t{1} << 30;  // client-query-buffer-limit
  // For the buffers of all clients together (maxmemory-clients). 0: no limit.
  size_t buffer_bytes_max = 0;
  // One request may take a quarter of buffer_bytes_max, or this many bytes if that is more.
  size_t request_bytes_min = SIZE_MAX;
  size_t outstanding_commands_max = 16'384;  // then the client's next commands wait
  uint64_t login_timeout_ms = 30'000;        // from the connection to a successful AUTH
  uint64_t idle_timeout_s = 0;               // 0: never (Redis's timeout)
  uint64_t safe_point_timeout_ms = 0;        // see ClientConnection::seek_safe_point()
  // How many keys the server remembers for client-side caching (tracking-table-max-keys). 0: any
  // number.
  uint64_t tracked_keys_max = 1'000'000;
};

}  // namespace raftkv::server
