// Users that come and go. After the reply to the removal of a user, or of its keys, none of its
// writes may take effect, and none of its linearizable reads may be answered, on whichever node.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "tests/sim/workload.h"

namespace raftkv::sim {

// Users have the numbers from 1 on, one after the other.
struct UserHistory {
  uint64_t newest = 1;
  uint64_t removed = 0;  // the removals up to this one were acknowledged
  // With shards, a creation of unknown outcome may still be on its way to shard 1, and may arrive
  // after the removal.
  bool creations_may_be_late = false;
  std::set<uint64_t> may_return;

  // Writes that were sent too late have a key of their own, because their replies may be lost.
  static std::string check_final(const FinalValue& value_of);
};

// For one client only.
class UserAdmin final : public Workload {
 public:
  explicit UserAdmin(UserHistory& history) : history_(history) {}
  Pipeline next(Random& random) override;

 private:
  UserHistory& history_;
  bool created_ = false;
};

// Logs in as one of the last users, and stays so until it is denied.
class UserCalls final : public Workload {
 public:
  // With `asks_followers` it sends READONLY.
  UserCalls(const UserHistory& history, bool asks_followers)
      : history_(history), asks_followers_(asks_followers) {}
  Pipeline next(Random& random) override;
  void disconnected() override { user_.reset(); }

 private:
  Step call(Random& random) const;

  const UserHistory& history_;
  const bool asks_followers_;
  std::optional<uint64_t> user_;
};

}  // namespace raftkv::sim
