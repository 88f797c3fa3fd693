#include "server/process/user_watch.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/parse_number.h"
#include "server/auth/user_files.h"
#include "server/net/on_pool.h"
#include "server/process/loop/system_clocks.h"

namespace raftkv::server {

UserWatch::UserWatch(uv_loop_t* loop, Host& host, Replica& replica, std::string data_dir,
                     UsersFile file, bool may_join)
    : loop_(loop),
      host_(host),
      replica_(replica),
      data_dir_(std::move(data_dir)),
      awaits_leader_until_us_(monotonic_clock_us() + replica.read_barrier().timeout_us()),
      lacks_users_(file == UsersFile::kMissing || (file == UsersFile::kInitial && may_join)) {
  acl::Access& access = replica.access();
  access.set_locked(file == UsersFile::kMissing);
  access.set_may_lack_changes(true);
  access.confirm_logins(0);
  last_seen_accounts_ = access.accounts();
  if (!lacks_users_) written_changes_ = last_seen_accounts_->users().changes;
}

void UserWatch::prepare_turn() {
  replica_.consensus().begin_turn();
  if (replica_.executor().is_ready_leader()) {
    announce();
  } else {
    unacknowledged_.clear();
    next_announcement_us_ = 0;
    replica_.access().set_announced(0);
  }
}

bool UserWatch::follow() {
  acl::Access& access = replica_.access();
  compare_with_leader();
  const bool changed = access.accounts() != last_seen_accounts_;
  if (changed) {
    const auto before = std::exchange(last_seen_accounts_, access.accounts());
    access.audit().users_changed(before->users(), last_seen_accounts_->users());
    close_revoked(before->locked() && !last_seen_accounts_->locked());
  }
  write();
  return changed;
}

// A change is proposed only when the followers have heard of it. So once its client has the reply,
// none of them publishes a message as if the change had not happened. A follower that has been
// silent for half an election timeout counts as cut off, and is not waited for.
void UserWatch::announce() {
  const uint64_t changes = replica_.access().users().executed().changes;
  const uint64_t now_us = replica_.monotonic_us();
  if (std::exchange(announced_changes_, changes) != changes || now_us >= next_announcement_us_) {
    next_announcement_us_ = now_us + kAnnounceIntervalUs;
    for (const Member& member : replica_.members().all()) {
      if (member.id == replica_.consensus().id()) continue;
      replica_.consensus().send_side_message(member.id,
                                             encode(SideMessageType::kUserChanges, changes));
      unacknowledged_.try_emplace(member.id, now_us);
    }
  }
  const uint64_t patience_us = replica_.options().raft.election_timeout_us / 2;
  const auto is_cut_off = [&](const auto& owed) { return now_us >= owed.second + patience_us; };
  if (std::ranges::all_of(unacknowledged_, is_cut_off)) replica_.access().set_announced(changes);
}

std::string UserWatch::encode(SideMessageType type, uint64_t changes) {
  return static_cast<char>(type) + std::to_string(changes);
}

bool UserWatch::on_side_message(raft::NodeId from, std::string_view message) {
  const bool is_ack = message.starts_with(static_cast<char>(SideMessageType::kUserChangesAck));
  if (!is_ack && !message.starts_with(static_cast<char>(SideMessageType::kUserChanges)))
    return false;
  uint64_t changes = 0;
  if (!parse_number(message.substr(1), changes)) return true;
  const raft::NodeId leader = replica_.consensus().leader();
  if (is_ack) {
    if (changes == announced_changes_) unacknowledged_.erase(from);
  } else if (leader == from || leader == 0) {
    announced_changes_ = changes;
    compare_with_leader();
    replica_.consensus().send_side_message(from, encode(SideMessageType::kUserChangesAck, changes));
  }
  return true;
}

void UserWatch::compare_with_leader() {
  acl::Access& access = replica_.access();
  if (!announced_changes_) {
    const bool awaits_leader =
        replica_.members().all().size() != 1 && replica_.monotonic_us() < awaits_leader_until_us_;
    return access.set_may_lack_changes(lacks_users_ || awaits_leader);
  }
  const bool has_latest = access.users().in_force().changes >= *announced_changes_ ||
                          replica_.executor().is_ready_leader();
  access.set_may_lack_changes(!has_latest);
  if (has_latest && std::exchange(lacks_users_, false)) access.set_locked(false);
}

// Connections that came while the node was locked are closed, too. They may need no password, or
// have a certificate, and would then never log in.
void UserWatch::close_revoked(bool unlocked) {
  std::vector<uint64_t> revoked;
  host_.clients.for_each([&](const ClientState& client) {
    if (!replica_.access().is_revoked(client) && (!unlocked || client.authenticated)) return;
    // A user that deletes itself gets the reply first, unless messages could reach it meanwhile.
    const bool awaits_only_reply = replica_.shared_changes().is_waiting(client) &&
                                   !client.monitors && client.tracker == nullptr &&
                                   !client.subscriber->subscribed_to_any();
    if (!awaits_only_reply) revoked.push_back(client.id);
  });
  for (const uint64_t id : revoked) host_.clients.kill(id);
}

// Saves changed users to DATA_DIR/users on the thread pool. Only one write is in flight, so that
// older users never overwrite newer ones.
void UserWatch::write() {
  const acl::UserSet& users = replica_.access().users().in_force();
  if (lacks_users_ || host_.dataset.applied_index() == 0) return;
  if (writing_ || written_changes_ == users.changes || uv_now(loop_) < retry_ms_) return;
  writing_ = true;
  const auto result = std::make_shared<Result<>>();
  const auto work = [this, result, index = host_.dataset.applied_index(),
                     encoded = users.encode()] {
    *result = write_applied_users(data_dir_, index, encoded);
  };
  on_pool(loop_, work, [this, result, changes = users.changes] {
    writing_ = false;
    if (*result) {
      written_changes_ = changes;
      return write();
    }
    retry_ms_ = uv_now(loop_) + kRetryMs;
    LOG_EVERY_T(ERROR, 60) << result->error()
                           << ". If this node restarts before the problem is fixed, "
                           << "it will use outdated ACL users until it has replayed its log";
  });
}

}  // namespace raftkv::server
