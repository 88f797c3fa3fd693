#include "server/command/acl/users.h"

#include <utility>

#include "base/check.h"

namespace raftkv::server::acl {

// The undo record of one uncommitted change of a user. Records are undone newest first and
// committed oldest first, so each finds its version at one end of the user's queue in in_flight_.
class Users::Change final : public data::UndoLog::Record {
 public:
  Change(Users& users, std::string_view name, UserRef before)
      : users_(users), name_(name), before_(std::move(before)) {}

  void undo() override {
    users_.executed_.put(name_, std::move(before_));
    --users_.executed_.changes;
    ++users_.revision_;
    versions().pop_back();
    if (versions().empty()) users_.in_flight_.erase(name_);
  }
  void commit() override {
    users_.commit(name_, std::move(versions().front()));
    versions().pop_front();
    if (versions().empty()) users_.in_flight_.erase(name_);
  }

 private:
  std::deque<UserRef>& versions() { return users_.in_flight_.at(name_); }

  Users& users_;
  const std::string name_;
  UserRef before_;
};

const UserSet& Users::in_force() const {
  if (remembered_) return *remembered_;
  return committed_.changes == 0 ? initial_ : committed_;
}

const std::deque<UserRef>* Users::in_flight(std::string_view name) const {
  const auto found = in_flight_.find(name);
  return found != in_flight_.end() ? &found->second : nullptr;
}

void Users::change(std::string_view name, UserRef user, data::UndoLog& undo) {
  if (undo.needs_record()) {
    undo.append(std::make_unique<Change>(*this, name, executed_.find(name)),
                encoded_user_bytes(user));
    in_flight_[std::string(name)].push_back(user);
    ++revision_;
  } else {
    commit(name, user);
    learned();
  }
  executed_.put(name, std::move(user));
  ++executed_.changes;
}

void Users::commit(std::string_view name, UserRef user) {
  committed_.put(name, std::move(user));
  ++committed_.changes;
  if (!remembered_) bump_revision_in_force();
}

void Users::restore(UserSet users) {
  RAFTKV_CHECK(in_flight_.empty(), "a snapshot replaces users with changes in flight");
  executed_ = committed_ = std::move(users);
  if (!remembered_) bump_revision_in_force();
  learned();
}

void Users::set_initial(UserSet users) {
  initial_ = std::move(users);
  bump_revision_in_force();
}

void Users::remember(UserSet users, uint64_t index) {
  remembered_ = std::move(users);
  remembered_index_ = index;
  bump_revision_in_force();
}

void Users::forget_remembered() {
  remembered_.reset();
  bump_revision_in_force();
  learned();
}

}  // namespace raftkv::server::acl
