// Sends the commands of tests/support/next_release.cc, which a cluster must refuse until its
// upgrade is finished. Only the digests check their effects.
#pragma once

#include <functional>
#include <iterator>
#include <string>
#include <utility>

#include "tests/sim/workload.h"

namespace raftkv::sim {

class NewCommands final : public Workload {
 public:
  // `accepted` is called when a new command was not refused, and says what is wrong with that.
  explicit NewCommands(std::function<std::string()> accepted) : accepted_(std::move(accepted)) {}

  Pipeline next(Random& random) override {
    static const Words kNew[] = {{"NEXT.INCR", "new"}, {"NEXT.SET", "new", "1", "PX", "200"}};
    Words args = kNew[random.below(std::size(kNew))];
    return {plain({"SET", "new", "1"}),
            {.args = random.chance(0.3) ? in_script(std::move(args)) : std::move(args),
             .replied = [this](const Reply&) { return accepted_(); },
             .may_fail = true}};
  }

 private:
  std::function<std::string()> accepted_;
};

}  // namespace raftkv::sim
