// Follows the users in force. When they change, it closes the connections that they no longer
// permit, reports the change, and writes the users into the data directory. It also finds out
// whether they are the cluster's latest (docs/internals/network.md, "Users"). Main thread only.
#pragma once

#include <uv.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/auth/user_files.h"
#include "server/command/acl/accounts.h"
#include "server/command/core/host.h"
#include "server/replica/format/side_message.h"
#include "server/replica/replica.h"

namespace raftkv::server {

class UserWatch {
 public:
  // `host`, `replica` and this object must live until the loop ends. `may_join`: this node may be
  // new to a cluster that exists already.
  UserWatch(uv_loop_t* loop, Host& host, Replica& replica, std::string data_dir, UsersFile file,
            bool may_join);

  // Call this before Replica::end_turn(). Announces changes of users to the followers.
  void prepare_turn();
  // Call this after each turn, before replies are sent. True if Access::accounts() has changed.
  bool follow();
  // Takes the leader's number of changes of users, or a follower's acknowledgement of it. False if
  // the message is of another type.
  bool on_side_message(raft::NodeId from, std::string_view message);
  static std::string encode(SideMessageType type, uint64_t changes);

 private:
  static constexpr uint64_t kRetryMs = 1000;
  static constexpr uint64_t kAnnounceIntervalUs = 500'000;

  void announce();
  void compare_with_leader();
  void close_revoked(bool unlocked);
  void write();

  uv_loop_t* const loop_;
  Host& host_;
  Replica& replica_;
  const std::string data_dir_;
  std::shared_ptr<const acl::Accounts> last_seen_accounts_;

  std::optional<uint64_t> announced_changes_;  // by the leader, which may be this node
  uint64_t next_announcement_us_ = 0;
  // The followers that have not acknowledged the last announcement, and since when they owe one.
  std::map<raft::NodeId, raft::MonotonicUs> unacknowledged_;
  // Until then a node that has heard no leader does not rely on the users in its file.
  const uint64_t awaits_leader_until_us_;
  // The node has joined or has lost its file, and has not had the cluster's users since.
  bool lacks_users_;

  std::optional<uint64_t> written_changes_;  // UserSet::changes in the file, if that counts
  uint64_t retry_ms_ = 0;                    // loop time; after a write has failed
  bool writing_ = false;
};

}  // namespace raftkv::server
