#include "tests/sim/users.h"

#include <fmt/format.h>

namespace raftkv::sim {
namespace {

constexpr char kLateKey[] = "users:late";

std::string user_name(uint64_t number) {
  return fmt::format("user{}", number);
}

}  // namespace

std::string UserHistory::check_final(const FinalValue& value_of) {
  return value_of(kLateKey).is_nil() ? "" : "a user has written after the reply to its removal";
}

// Each step is repeated until it is acknowledged.
Pipeline UserAdmin::next(Random& random) {
  const std::string name = user_name(history_.newest);
  if (!created_) {
    return {{.args = {"ACL", "SETUSER", name, "on", "nopass", "~users:*", "+@all"},
             .replied = [this](const Reply&) { return created_ = true, std::string(); },
             .lost =
                 [this](bool maybe) {
                   if (maybe && history_.creations_may_be_late)
                     history_.may_return.insert(history_.newest);
                 },
             .may_fail = true}};
  }
  if (random.chance(0.7)) return {plain({"GET", "users:count"})};
  const auto removed = [this](const Reply&) {
    history_.removed = history_.newest++;
    created_ = false;
    return std::string();
  };
  return {{.args = random.chance(0.7) ? Words{"ACL", "DELUSER", name}
                                      : Words{"ACL", "SETUSER", name, "resetkeys"},
           .replied = removed,
           .may_fail = true}};
}

Pipeline UserCalls::next(Random& random) {
  if (user_ && (*user_ > history_.removed || random.chance(0.7)))
    return {call(random), call(random)};
  const uint64_t user = history_.newest - random.below(2);
  Pipeline pipeline = {
      {.args = {"AUTH", user_name(user), "any"},
       .replied = [this, user](const Reply&) { return user_ = user, std::string(); },
       .local = true,
       .may_fail = true}};
  if (asks_followers_) pipeline.push_back({.args = {"READONLY"}, .may_fail = true});
  return pipeline;
}

Step UserCalls::call(Random& random) const {
  const bool late = *user_ <= history_.removed && !history_.may_return.contains(*user_);
  Words args = {random.chance(0.4) ? "INCR" : "GET", late ? kLateKey : "users:count"};
  const std::string wrong =
      late ? fmt::format("{} of {} was answered after the reply to its removal", args[0],
                         user_name(*user_))
           : "";
  return {.args = random.chance(0.2) ? in_script(std::move(args)) : std::move(args),
          .replied = [wrong](const Reply&) { return wrong; },
          .may_fail = true};
}

}  // namespace raftkv::sim
