#include "server/replica/dataset/recover_log.h"

#include <algorithm>
#include <utility>

#include "raft/membership_history.h"

namespace raftkv::server {
namespace {

constexpr char kOnlyVoterHint[] =
    "; this node is the only voter, so the data cannot be recovered from another node. Nothing was "
    "changed. Restore the missing files, or run 'raftkv-server --force_new_cluster' with this "
    "node's --node_id and --data_dir to see what can be salvaged (this is only a dry run)";

constexpr char kLostVotersHint[] =
    ". The lost log entries may have added other voters. If the cluster does have other voters, "
    "replace this node instead with 'raftkv-cli members replace'";

// True if the membership has another voter. An empty membership counts as if it had: this node
// waits to be added to a group.
bool has_other_voters(const raft::Membership& membership, raft::NodeId self) {
  const auto is_other = [self](raft::NodeId id) { return id != self; };
  return membership == raft::Membership{} || std::ranges::any_of(membership.voters, is_other) ||
         std::ranges::any_of(membership.outgoing_voters, is_other);
}

Result<raft::RecoveredState> discard_and_recover(storage::LogStore& log, storage::Discard what,
                                                 const raft::Membership& membership,
                                                 raft::NodeId self, const std::string& lost) {
  if (!has_other_voters(membership, self)) {
    const bool log_is_damaged = what == storage::Discard::kEntries;
    return std::unexpected(lost + kOnlyVoterHint + (log_is_damaged ? kLostVotersHint : ""));
  }
  RAFTKV_TRY(log.discard_log(what));
  auto state = RAFTKV_TRY(log.recover());
  return state;
}

}  // namespace

Result<RecoveredLog> recover_log(storage::LogStore& log, const raft::Options& options) {
  auto state = log.recover();
  if (state) return RecoveredLog{.state = *std::move(state), .notice = ""};
  if (!log.damage()) return std::unexpected(state.error().text);
  const storage::LogDamage damage = *log.damage();
  const std::vector<raft::SnapshotMeta> snapshots = log.snapshots();
  const raft::Membership& older =
      snapshots.empty() ? options.bootstrap : snapshots.front().membership;
  auto emptied = RAFTKV_TRY(discard_and_recover(
      log, storage::Discard::kEntries, damage.membership.value_or(older), options.id, damage.text));
  return RecoveredLog{
      .state = std::move(emptied),
      .notice = damage.text +
                "; this node cannot become the leader until it has resynced from the other nodes"};
}

Result<> discard_log_for_repair(storage::LogStore& log, const raft::Options& options,
                                const std::string& lost, raft::RecoveredState& recovered) {
  const auto history = raft::MembershipHistory::recovered(recovered, options.bootstrap);
  auto state = RAFTKV_TRY(discard_and_recover(log, storage::Discard::kAll,
                                              history.current().membership, options.id, lost));
  recovered = std::move(state);
  return {};
}

}  // namespace raftkv::server
