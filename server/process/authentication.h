// Authentication state of the process: client users and passwords, and the cluster secrets. Main
// thread, without the consensus lock, except where a function says otherwise. All errors are one
// line for the operator.
#pragma once

#include <uv.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>

#include "base/error.h"
#include "server/auth/cluster_secrets.h"
#include "server/command/core/host.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/loop/turn_loop.h"
#include "server/process/user_watch.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class Authentication {
 public:
  // The references must outlive this object.
  Authentication(const Config& config, uv_loop_t* loop, PeerLoop& peer_loop, TurnLoop& turns,
                 const ReplicaSlot& replica, EventReporter& events);

  // --- peers ---------------------------------------------------------------------------------

  // Call this first.
  Result<> read_cluster_secrets();
  void add_peer_callbacks(PeerOptions& options);
  // Fails if a cluster of `nodes` members needs a secret, and this node has none.
  Result<> require_secret_for_cluster_size(size_t nodes) const;
  // Returns why this node can't have peers; empty if it can.
  std::string why_peers_impossible() const;

  // --- clients -------------------------------------------------------------------------------

  // Checks the ACL file, and reads the passwords.
  Result<> read_client_files();
  // The accounts in the node's files, for use until start_users(), which also reports any errors.
  // `has_log`: the node has run before, so a missing users file has been lost.
  acl::Accounts accounts_at_start(bool has_log) const;
  // Call this once the replica exists. `host` must live until the loop ends.
  Result<> start_users(Host& host);
  // For SIGHUP. After an error the previous passwords stay in effect.
  Result<> reload_passwords(bool settings_accepted);
  // Call these in each turn: before Replica::end_turn(), and before replies are sent.
  void prepare_turn() { user_watch_->prepare_turn(); }
  void apply_user_changes();
  // False if the message is not about users.
  bool on_side_message(raft::NodeId from, std::string_view message) {
    return user_watch_ && user_watch_->on_side_message(from, message);
  }
  bool admits_operator() const { return !passwords_.operator_hashes.empty(); }
  // Under the consensus lock: the accounts as of the last turn.
  const acl::Accounts* standby_accounts() const { return standby_accounts_.get(); }

 private:
  Result<> read_passwords();

  const Config& config_;
  uv_loop_t* const loop_;
  PeerLoop& peer_loop_;
  TurnLoop& turns_;
  const ReplicaSlot& replica_;
  EventReporter& events_;

  acl::NodePasswords passwords_;
  std::optional<UserWatch> user_watch_;

  // Under the consensus lock.
  std::optional<ClusterSecrets> secrets_;
  std::shared_ptr<const acl::Accounts> standby_accounts_;
};

}  // namespace raftkv::server
