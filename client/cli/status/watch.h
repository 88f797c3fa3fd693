// status --watch: the state of the cluster and its latest events, updated again and again.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "client/cli/cli.h"
#include "client/cli/status/event.h"
#include "client/cli/status/node_status.h"
#include "client/cli/status/screen.h"

namespace raftkv::client {

class WatchView {
 public:
  // More than the rows of any screen.
  static constexpr size_t kEventsMax = 200;
  // The events in one block(). Nodes remember many more, and the first update has all of them.
  static constexpr size_t kNewsMax = 20;

  // Takes new answers of the nodes.
  void update(ClusterStatus status);

  // The findings, a table of the nodes, and as many events as there is room for, the newest first.
  std::vector<ScreenLine> picture(size_t columns, size_t rows) const;
  // The same as text for a file, but only with the events of the last update, the oldest first.
  std::string block() const;

 private:
  std::vector<ScreenLine> head(size_t columns) const;

  ClusterStatus status_;
  std::deque<Event> events_;  // the oldest first
  std::vector<Event> news_;   // those of the last update
};

// On a terminal, draws the view until the user ends it, and returns the exit code. Otherwise prints
// a block of text in each interval and never returns.
int watch_cluster(const Console& console, const std::vector<Address>& nodes,
                  std::chrono::milliseconds interval);

}  // namespace raftkv::client
