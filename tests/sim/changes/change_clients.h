// The clients of one change stream. Each has a connection of its own.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "tests/sim/changes/stream_shadow.h"
#include "tests/sim/workload.h"

namespace raftkv::sim {

// Sets, replaces and deletes the rule, with random options and tiny limits.
class RuleAdmin final : public Workload {
 public:
  explicit RuleAdmin(const StreamShadow& shadow) : plan_(shadow.plan()) {}
  Pipeline next(Random& random) override;

 private:
  const StreamPlan& plan_;
  bool has_rule_ = false;
};

// Adds what the other workloads lack: writes to keys that are just expiring, flushes, and writes to
// the stream itself.
class ChangeMaker final : public Workload {
 public:
  ChangeMaker(const StreamShadow& shadow, ChangeTotals& totals)
      : shadow_(shadow), totals_(totals) {}
  Pipeline next(Random& random) override;

 private:
  Words write(Random& random) const;
  Step forge(Random& random);

  const StreamShadow& shadow_;
  ChangeTotals& totals_;
};

// Follows the stream with XREAD on any node. It must get committed events only, each once and in
// order, and its numbers may jump only over deleted events.
class StreamReader final : public Workload {
 public:
  StreamReader(const StreamShadow& shadow, ChangeTotals& totals)
      : shadow_(shadow), totals_(totals) {}
  Pipeline next(Random& random) override;

 private:
  std::string receive(const Reply& reply);

  const StreamShadow& shadow_;
  ChangeTotals& totals_;
  uint64_t last_ = 0;
};

// The only consumer of a group. When it reaches the end of the stream, it must have got each event
// since its first one, or a `gap` that covers the event.
class GroupReader final : public Workload {
 public:
  GroupReader(const StreamShadow& shadow, ChangeTotals& totals, std::string group)
      : shadow_(shadow), totals_(totals), group_(std::move(group)) {}
  Pipeline next(Random& random) override;
  // It destroys its group in the end, or KEEP would refuse the last writes of other clients.
  void stop() override { leaving_ = true; }
  bool unfinished() const override { return leaving_; }

 private:
  // What lasts as long as the group.
  struct Progress {
    bool has_group = false;
    bool reads_pending = false;  // because a reply was lost
    uint64_t last = 0;
    uint64_t missed = 0;     // the newest event that was skipped
    uint64_t announced = 0;  // the highest `through`
    Words unacknowledged{};
  };

  Step read(Random& random);
  std::string lose_group(const Reply& error);
  std::string receive(const Reply& reply);
  std::string check_complete(uint64_t committed);

  const StreamShadow& shadow_;
  ChangeTotals& totals_;
  const std::string group_;
  Progress progress_;
  bool leaving_ = false;
};

}  // namespace raftkv::sim
