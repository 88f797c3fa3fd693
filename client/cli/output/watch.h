// status --watch: the state of the cluster and its latest events, updated again and again.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "client/admin/cluster_probe.h"
#include "client/admin/event.h"
#include "client/cli/output/console.h"
#include "client/cli/output/screen.h"

namespace raftkv::client {

class WatchView {
 public:
  // How many events the view keeps: more than any screen has rows.
  static constexpr size_t kEventsMax = 200;
  // The limit for events in one render_plain_text(). The first update has all that the nodes
  // remember.
  static constexpr size_t kBlockEventsMax = 20;

  // Adds the result of a new probe.
  void update(std::vector<ProbedShard> shards);
  void update(ClusterStatus status) {
    update(std::vector{ProbedShard{.status = std::move(status)}});
  }

  // Renders the findings, a table of the nodes, and as many events as fit, the newest first.
  std::vector<ScreenLine> render(size_t columns, size_t rows) const;
  // Like render(), but as plain text for a file, with only the last update's events, oldest first.
  std::string render_plain_text() const;

 private:
  std::vector<ScreenLine> header_lines(size_t columns) const;

  std::vector<ProbedShard> shards_ = std::vector<ProbedShard>(1);  // never empty
  std::deque<Event> events_;                                       // the oldest first
  std::vector<Event> updates_;                                     // those of the last update
};

// On a terminal, draws the view until the user ends it, and then exits the process. Otherwise
// prints a block of text in each interval. `shard` and `timeout`: see ClusterProbe.
[[noreturn]] void watch_cluster(const Console& console, const std::vector<Address>& nodes,
                                int64_t shard, std::chrono::milliseconds interval,
                                std::chrono::milliseconds timeout);

}  // namespace raftkv::client
