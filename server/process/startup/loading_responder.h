// Answers clients and HTTP probes while the main thread imports a file or checks the log, and so
// cannot run its event loop. The responder has its own thread and loop, and accepts connections on
// duplicates of the node's listening sockets, so the ports stay open when the main loop takes over.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "server/command/acl/accounts.h"
#include "server/net/sockets.h"
#include "server/net/tls_policy.h"
#include "server/process/startup/loading_commands.h"
#include "server/recovery/load_meter.h"

namespace raftkv::server {

// For this long after the process has started, new connections wait instead of getting LOADING.
// The clients of a node with little data therefore see no error.
uint64_t loading_reply_delay_us();

struct LoadingPort {
  ListenRequest request;  // from ListeningSocket::share()
  std::string_view mode;  // `redis_mode` in INFO
};

struct LoadingResponderOptions {
  std::vector<LoadingPort> ports;
  std::optional<ListenRequest> http;
  TlsPolicy tls;
  acl::Accounts accounts;
  bool protected_mode;
  bool certificate_names_user;
  std::string run_id;
  uint64_t begin_us;                      // on the monotonic clock
  std::function<void()> on_tick;          // called twice a second, in the responder's thread
  std::function<void()> on_stop_signal;   // in that thread; the main loop gets the signal, too
  LoadingCommands::Shutdown on_shutdown;  // in that thread
};

// The responder is passive until `begin_us`, and until `meter` shows that there is data to load.
// Destroying the result closes its connections. `meter` and the sockets must outlive the result.
std::jthread start_loading_responder(LoadingResponderOptions options, const LoadMeter& meter);

}  // namespace raftkv::server
