#include "server/process/startup/declared_settings.h"

#include <fmt/format.h>

#include <utility>

namespace raftkv::server {

std::vector<std::string> DeclaredSettings::differing_names() const {
  std::vector<std::string> names;
  for (const auto& [name, value] : config_.given.cluster_wide()) {
    if (replica_->state().settings().exact_text(name) != value) names.push_back(name);
  }
  return names;
}

bool DeclaredSettings::apply() {
  Consensus& consensus = replica_->consensus();
  if (replica_->members().all().size() != 1) starts_alone_ = false;
  if (consensus.leading_term() == attempted_term_ || !replica_->executor().may_write() ||
      consensus.ports().disk_full()) {
    return false;
  }
  attempted_term_ = consensus.leading_term();
  const StateMachine& state = replica_->state();
  if (!std::exchange(starts_alone_, false) && state.has_committed_writes()) return false;
  // The other shards get their settings from shard 1 when they join.
  if (config_.replica.shard != 1 || state.shard().checks_slots()) return false;
  const std::vector<std::string> names = differing_names();
  if (names.empty()) return false;
  std::vector<std::string_view> command = {"raft.setting"};
  for (const std::string& name : names) {
    command.insert(command.end(), {name, config_.given.cluster_wide().at(name)});
  }
  consensus.begin_turn();
  replica_->executor().execute_without_client([&](Item& item) { item.run_as_logged(command, 0); });
  return true;
}

void DeclaredSettings::report_differences() {
  const StateMachine& state = replica_->state();
  // Until then, the initial values may still be on their way.
  if (config_.replica.shard == 1 ? !state.has_committed_writes() : !state.shard().shares_state()) {
    return;
  }
  std::string text;
  for (const std::string& name : differing_names()) {
    text += fmt::format("This node is configured with {} '{}', but the cluster uses '{}'. ", name,
                        config_.given.cluster_wide().at(name), state.settings().exact_text(name));
  }
  if (std::exchange(reported_, text) == text || text.empty()) return;
  events_.report(Severity::kWarning, "settings",
                 text + "Change the cluster with CONFIG SET, or update this node's configuration.");
}

}  // namespace raftkv::server
