// The texts of LATENCY GRAPH and LATENCY DOCTOR.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/inspection/command_timing.h"

namespace raftkv::server {

// The latencies of an event as bars of characters, as Redis draws them.
std::string latency_graph(std::string_view kind, const LatencyMonitor::Event& event,
                          uint64_t now_s);

// The recorded delays, with advice on what to do about them.
std::string latency_report(const CommandTiming& timing, uint64_t now_s);

// Reads at most kPercentilesMax numbers from 0 to 100, with blanks between them.
inline constexpr size_t kPercentilesMax = 32;
std::optional<std::vector<double>> parse_percentiles(std::string_view text);

}  // namespace raftkv::server
