// The HTTP responses of a node, by path. No request changes anything.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/acl/accounts.h"
#include "server/command/core/host.h"
#include "server/health/monitor.h"
#include "server/http/access.h"
#include "server/http/http_server.h"

namespace raftkv::server {

// One condition of /readyz. If all are true, clients may be sent to this node.
struct ReadyCheck {
  std::string_view name;
  bool passed = false;
  std::string_view failure_text;  // what is wrong if it has not passed
};
std::vector<ReadyCheck> ready_checks(const Host& host, const ProcessStatus& process,
                                     const HealthMonitor& monitor);

// What the standby thread knows while the main thread is blocked.
struct BusyStatus {
  uint64_t away_us = 0;
  bool hangs = false;      // blocked long enough to give up leadership
  bool stuck = false;      // see SharedCore::main_thread_is_stuck()
  bool was_ready = false;  // by ready_checks(), shortly before
  uint32_t shard = 0;      // shard_label(), shortly before
  StandbyAccess access{};
};
// Answers health checks and /metrics in the standby thread while the main thread is blocked;
// nullopt for other paths. Reads only the members from `cluster`.
std::optional<HttpResponse> answer_while_busy(const ClusterState& cluster,
                                              const raft::Status& status, const BusyStatus& busy,
                                              const HttpRequest& request);

class Routes {
 public:
  // The arguments must outlive this object.
  Routes(Host& host, const ProcessStatus& process, const HealthMonitor& monitor)
      : host_(host), process_(process), monitor_(monitor) {}

  HttpResponse answer(const HttpRequest& request);

 private:
  HttpResponse alive(const HttpRequest& request);
  HttpResponse ready(const HttpRequest& request);
  HttpResponse leader(const HttpRequest& request);
  HttpResponse metrics(const HttpRequest& request);
  HttpResponse status(const HttpRequest& request);
  HttpResponse events(const HttpRequest& request);

  struct Route {
    std::string_view path;
    HttpResponse (Routes::*answer)(const HttpRequest& request);
    bool open = false;  // needs no password, because the response has hardly any information
    bool shows_events = false;
  };
  static const Route kRoutes[];

  Host& host_;
  const ProcessStatus& process_;
  const HealthMonitor& monitor_;
  // The last response to /metrics. It is reused for a moment, because it is expensive to produce.
  std::string metrics_;
  uint64_t metrics_us_ = 0;  // when it was produced, by the wall clock
};

}  // namespace raftkv::server
