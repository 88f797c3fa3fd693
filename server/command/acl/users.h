// The ACL users as replicated state. A leader executes a change before it is committed, so this
// class keeps the executed and the committed users apart. Main thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/acl/user_set.h"
#include "storage/data/undo_log.h"

namespace raftkv::server::acl {

class Users {
 public:
  // The users against which this node checks logins and commands. They are never rolled back.
  const UserSet& in_force() const;
  // Grows when in_force() changes.
  uint64_t revision_in_force() const { return revision_in_force_; }
  // Grows with any change of a user, also an uncommitted one, and with each rollback.
  uint64_t revision() const { return revision_; }
  // The revision at which this node last put changes in force that it had not executed as the
  // leader. Such changes may have been committed long before.
  uint64_t learned_revision() const { return learned_revision_; }

  // The state machine's users, with the changes in flight.
  const UserSet& executed() const { return executed_; }
  // Returns the uncommitted versions of the user `name`, the oldest first; a null version is a
  // deletion. Returns null if there are none.
  const std::deque<UserRef>* in_flight(std::string_view name) const;

  // Sets or deletes (null) a user. While `undo` is recording, the change is in flight until the
  // undo log commits it.
  void change(std::string_view name, UserRef user, data::UndoLog& undo);
  // Restores the users of a snapshot. No change may be in flight.
  void restore(UserSet users);

  // The users of this node's aclfile. They are in force while the cluster has none of its own.
  const UserSet& initial() const { return initial_; }
  void set_initial(UserSet users);
  // Puts in force the users that this node had applied before its restart, until it has applied the
  // log up to `index` again. So replaying the log does not bring back old permissions.
  void remember(UserSet users, uint64_t index);
  void applied(uint64_t index) {
    if (remembered_ && index >= remembered_index_) [[unlikely]]
      forget_remembered();
  }
  bool remembers() const { return remembered_.has_value(); }

 private:
  class Change;

  void commit(std::string_view name, UserRef user);
  void forget_remembered();
  void bump_revision_in_force() { revision_in_force_ = ++revision_; }
  void learned() {
    if (!remembered_) learned_revision_ = revision_;
  }

  UserSet executed_;
  UserSet committed_;
  std::map<std::string, std::deque<UserRef>, std::less<>> in_flight_;
  UserSet initial_;
  std::optional<UserSet> remembered_;
  uint64_t remembered_index_ = 0;
  uint64_t revision_ = 1;
  uint64_t revision_in_force_ = 1;
  uint64_t learned_revision_ = 0;
};

}  // namespace raftkv::server::acl
