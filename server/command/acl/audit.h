// The audit trail: events that say who has changed what, and who has failed to log in. Main thread
// only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "server/command/acl/user_set.h"
#include "server/command/core/client_state.h"
#include "server/command/core/command.h"
#include "server/stats/event_log.h"

namespace raftkv::server::acl {

class Audit {
 public:
  // The minimum time between two events about failed logins, so that attackers can't flood the
  // event log. Each event counts the failures since the previous one.
  static constexpr uint64_t kFailureIntervalUs = 10'000'000;
  // The users of applications and backups copy data out, and must not flood the trail by that. Each
  // of a user's routes (a client's host, and a target or what it reads) is reported once in an
  // interval, and their number is limited.
  static constexpr uint64_t kCopyIntervalUs = 60'000'000;
  static constexpr size_t kRoutesMax = 128;

  struct Record {
    std::string text;            // for the log, with a command as it was sent
    std::string summary = text;  // for RAFT.EVENTS and the status page
  };

  using Sink = std::function<void(Severity, const Record&)>;
  void set_sink(Sink sink) { sink_ = std::move(sink); }

  // The event for a command with CommandSpec::audited, without the arguments that are secret.
  static Record describe(const ClientState& client, const CommandSpec& spec, Args args);
  // The event for a command whose `words` contain no secret.
  static Record describe(const ClientState& client, Args words);
  // The client's address, followed by its user's name unless that is `default`.
  static std::string client_label(const ClientState& client);
  void command(const Record& record) const { sink_(Severity::kNote, record); }

  // Records a valid call of MIGRATE. False if it must be refused, because its user has too many
  // routes. `now_us` is monotonic.
  bool record_migration(const ClientState& client, Args args, uint64_t now_us);
  // Records a login's first read of the log or of a snapshot.
  void record_read(const ClientState& client, Args args, uint64_t now_us);

  void operator_logged_in(const ClientState& client) const;
  // Records `count` failed logins. `user` is null if the name is unknown; such a name is not shown,
  // because it may be a password. `now_us` is monotonic.
  void login_failed(const std::string& address, const User* user, uint64_t now_us,
                    uint64_t count = 1);
  // Reports the failed logins not yet reported, once kFailureIntervalUs has passed.
  void tick(uint64_t now_us);
  // Reports each user that was created, changed or deleted between `before` and `after`.
  void users_changed(const UserSet& before, const UserSet& after) const;

 private:
  bool record_route(const ClientState& client, std::string_view route, Args words, uint64_t now_us);

  Sink sink_ = [](Severity, const Record&) {};
  std::string last_failure_;
  uint64_t failures_ = 0;  // failed logins that no event has reported yet
  uint64_t quiet_until_us_ = 0;
  std::map<std::string, std::set<std::string>> routes_;  // by user, in this interval
  uint64_t copy_interval_end_us_ = 0;
};

}  // namespace raftkv::server::acl
