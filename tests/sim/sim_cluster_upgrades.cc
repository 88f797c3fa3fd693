// Nodes of two releases in one simulated cluster. The operator is careless: it asks to finish the
// upgrade at any time, and also goes back to the old release after that.
#include <fmt/format.h>

#include "server/session/admin.h"
#include "tests/sim/sim_cluster.h"

namespace raftkv::sim {

void SimCluster::change_release() {
  SimNode& node = *nodes_[world_.random().below(profile_.nodes)];
  // All founders have the same release until the cluster has its version.
  if (!node.up() || node.applied_index() == 0 || retired_.contains(node.id())) return;
  const bool back = node.profile().options.cluster_version_max == data::newest_cluster_version();
  if (back && !world_.random().chance(0.1)) return;
  never_new_.erase(node.id());
  totals_.downgrades += back ? 1 : 0;
  trace_.say("node {} gets the {} release", node.id(), back ? "old" : "new");
  node.crash();
  node.install_release(back ? profile_.old_version : data::newest_cluster_version());
  node.start();
}

void SimCluster::finish_upgrade() {
  SimNode* const asked = leader();
  if (asked == nullptr) return;
  trace_.say("node {} is asked to finish the upgrade", asked->id());
  asked->enqueue([asked] { (void)server::begin_upgrade(asked->replica(), {}); });
}

// The process ends after this turn, and the operator starts it with the new release.
void SimCluster::end_too_old(SimNode& node) {
  world_.after(0, [this, &node, life = node.life()] {
    if (node.life() != life) return;
    trace_.say("node {} is too old for its cluster", node.id());
    if (std::string wrong = check_new_command(); !wrong.empty()) return fail(wrong);
    node.crash();
    node.install_release(data::newest_cluster_version());
    node.start();
  });
}

// Called when the cluster has shown the new version. A node that was removed need not support it.
std::string SimCluster::check_new_command() const {
  if (never_new_.empty() || profile_.changes > 0) return "";
  return fmt::format("the cluster has the new version, but node {} has never supported it",
                     *never_new_.begin());
}

}  // namespace raftkv::sim
