// The data of the status page as JSON, for server/http/page/page.js.
#pragma once

#include <cstdint>
#include <string>

#include "server/command/core/host.h"
#include "server/health/monitor.h"

namespace raftkv::server {

// Returns the body of /api/status, with only the samples and events after `since_s` (Unix time).
// `forwarded_by` is the host in the browser's URL if that is another machine, which forwards a port
// to this node; else empty.
std::string status_json(const Host& host, const HealthMonitor& monitor, const EventLog& events,
                        uint64_t since_s, const std::string& forwarded_by);

// The events whose Event::time_us is after `since_us`.
std::string events_json(const EventLog& events, uint64_t since_us);

}  // namespace raftkv::server
