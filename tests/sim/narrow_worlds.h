// Most simulated clusters meet many kinds of faults at once. A narrow one looks for one kind of
// mistake: few other faults happen, and the situation that shows the mistake is frequent.
#pragma once

#include "tests/sim/profile.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

// Some worlds have nearly every fault, others only a few, which many at once would hide.
class Faults {
 public:
  explicit Faults(Random& random) : random_(random), hostility_(kHostility[random.below(3)]) {}

  double sometimes(double most) {
    return random_.chance(hostility_) ? most * static_cast<double>(random_.below(1000)) / 1000 : 0;
  }

 private:
  static constexpr double kHostility[] = {0.15, 0.3, 0.5};

  Random& random_;
  const double hostility_;
};

// Makes of some worlds, of several nodes, narrow ones; leaves the others as they are.
void draw_narrow_world(Random& random, Faults& faults, Profile& profile);
// Keeps the faults, and replaces the load (tests/sim/applications.h).
void draw_applications(Random& random, Profile& profile);
// Members come, go and move all the time, while some nodes are down or cut off and miss that.
void draw_connections(Random& random, Profile& profile);
// The leader keeps no log for followers, so it sends snapshots all the time. Entries that are late
// reach a follower before the snapshot that was meant to replace them.
void draw_overtaken_snapshots(Random& random, Profile& profile);

}  // namespace raftkv::sim
