// Puts the cluster-wide settings of this node's flags and files into effect. A single node applies
// them at each start. A larger cluster applies them only as its first write, because its nodes may
// disagree, and a failover must not change a setting.
//
// The node evicts no key before that has happened, nor while it is configured with an eviction list
// that the cluster has never stored: the operator believes that those keys are protected.
//
// A single node does the same with the users and the password of a Redis configuration. It lists
// the names of all that it declares in DATA_DIR/.declared, to notice when a line has been deleted.
// An aclfile is the complete list of users, except for those that the node already had when that
// rule first applied to it, which DATA_DIR/.exempt-users lists.
// Main thread, without the consensus lock.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include <string_view>
#include "server/command/acl/users.h"
#include "server/health/process_status.h"
#include "server/process/loop/event_reporter.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

// From now on, the users in this text of the aclfile are deleted with their lines. Blocks.
void end_user_exemptions(const std::string& data_dir, std::string_view acl_text);

class DeclaredSettings {
 public:
  // The references must outlive this object.
  DeclaredSettings(const Config& config, const ReplicaSlot& replica, EventReporter& events,
                   ProcessStatus& process)
      : config_(config), replica_(replica), events_(events), process_(process) {}

  // Call this once the stored users are loaded, before any client is served. Blocks.
  Result<> start();
  // Makes a single node start with noeviction, whatever policy is declared or stored.
  void disable_eviction() { disables_eviction_ = true; }
  // Call this after each Replica::end_turn(), before the commands that have waited for a new leader
  // are executed. True if the replica needs another turn.
  bool apply();
  // Call this periodically once the node has caught up. Reports each difference once.
  void report_differences();

 private:
  using Names = std::set<std::string>;       // "maxmemory-policy", "user alice"
  using Command = std::vector<std::string>;  // as in the log; empty if nothing has to change

  Result<> read_users();
  bool is_deleted(const std::string& user) const;
  void record_exempt_users() const;
  bool is_sharded() const;
  bool is_unstored_list(std::string_view name, std::string_view value) const;
  void guard_evictions();
  bool store_declarations();
  Command plan_settings() const;
  Command override_users(acl::UserSet stored);
  void execute(const Command& command);
  void finish_start();
  void warn_about_stored_users() const;

  const Config& config_;
  const ReplicaSlot& replica_;
  EventReporter& events_;
  ProcessStatus& process_;

  std::string acl_text_;  // the declared users
  bool declares_password_ = false;
  Names declared_;
  Names deleted_;  // declared at an earlier start, but not at this one
  bool like_redis_ = false;
  bool has_acl_file_ = false;
  std::optional<Names> exempt_;  // nothing: all stored users are exempt

  bool disables_eviction_ = false;
  bool starts_alone_ = false;  // until the declarations are committed, or another member is seen
  raft::Index last_index_at_start_ = 0;
  bool overrides_users_ = false;
  Command user_change_;
  std::optional<uint64_t> planned_changes_;  // UserSet::changes when user_change_ was computed
  std::optional<data::UndoLog::Position> executed_at_;
  raft::Term attempted_term_ = 0;
  std::string reported_;
};

}  // namespace raftkv::server
