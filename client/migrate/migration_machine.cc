#include "client/migrate/migration_machine.h"

#include <algorithm>

#include "base/check.h"

namespace raftkv::client {

std::string MigrationMachine::step(const MigrationEvent& event) {
  using enum MigrationState;
  using Kind = MigrationEvent::Kind;
  RAFTKV_CHECK(state_ != kEnded, "a migration continues after its end");
  const bool has_asked = state_ == kConnecting || state_ == kRequestingCopies;
  switch (event.kind) {
    case Kind::kDone:
      return on_done();
    case Kind::kAnswered:
      RAFTKV_CHECK(has_asked, "PSYNC is answered, but was not sent");
      return on_answers(event.copies, event.continuations);
    case Kind::kPsyncForbidden:
      RAFTKV_CHECK(has_asked, "PSYNC is refused, but was not sent");
      by_scan_ = true;
      enter(kScanning);
      return event.reason +
             "\nFalling back to SCAN and keyspace notifications. This method can miss changes, so "
             "writes will be blocked while the cutover compares all keys.";
    case Kind::kInterrupted:
      return on_interruption(event.reason);
    case Kind::kUnreplayable:
      RAFTKV_CHECK(state_ == kFollowing, "a stream event arrived while no stream is followed");
      reason_ = event.reason;
      enter(kDiscardingCopy);
      return "";
    case Kind::kFailed:
      reason_ = event.reason;
      enter(kEnded);
      return "";
  }
  die("unknown event of a migration");
}

std::chrono::seconds MigrationMachine::settling_time() const {
  constexpr int kDoublingsMax = 6;
  if (copy_ != Copy::kOutdated) return {};
  return std::chrono::seconds(1 << std::clamp(discarded_copies_, 1, kDoublingsMax));
}

std::string MigrationMachine::on_done() {
  using enum MigrationState;
  switch (state_) {
    case kAwaitingFiles:
      enter(kCopying);
      return "";
    case kCopying:
    case kScanning:
      copy_ = Copy::kComplete;
      [[fallthrough]];
    case kResuming:
      failed_copies_ = 0;
      enter(by_scan_ ? kFollowingNotifications : kFollowing);
      return "";
    case kDiscardingCopy:
      copy_ = Copy::kOutdated;
      ++discarded_copies_;
      return on_interruption(reason_);
    case kReconnecting:
      // Notifications have no position to resume from.
      enter(by_scan_ ? kScanning : kConnecting);
      return "";
    default:
      die("a task of a migration is done that can only end with another event");
  }
}

std::string MigrationMachine::on_answers(size_t copies, size_t continuations) {
  using enum MigrationState;
  RAFTKV_CHECK(copies + continuations != 0, "a source has no primary");
  RAFTKV_CHECK(continuations == 0 || (state_ == kConnecting && has_complete_copy()),
               "a stream continues although a full copy was requested");
  if (copies == 0) {
    enter(kResuming);
    return "";
  }
  if (copy_ < Copy::kOutdated) {
    enter(kCopying);
    return "";
  }
  // A new copy replaces all keys, so each primary must send one. The old copy stays until they have
  // arrived, because the source may die of its fork.
  enter(continuations != 0 ? kRequestingCopies : kAwaitingFiles);
  if (copy_ == Copy::kOutdated) return "";
  return "a partial resync with the source is not possible, so all keys will be copied again "
         "(increase repl-backlog-size on the source to tolerate longer interruptions)";
}

std::string MigrationMachine::on_interruption(const std::string& reason) {
  using enum MigrationState;
  RAFTKV_CHECK(state_ != kReconnecting, "a migration is interrupted while it has no connection");
  if (state_ == kAwaitingFiles || copy_ == Copy::kPartial) ++failed_copies_;
  if (failed_copies_ == kFailedCopiesMax) {
    reason_ = reason + "; the copy has failed repeatedly. Check the source's log for the cause";
    enter(kEnded);
    return "";
  }
  enter(kReconnecting);
  return reason + "; reconnecting";
}

void MigrationMachine::enter(MigrationState state) {
  using enum MigrationState;
  state_ = state;
  if (state == kCopying || state == kScanning) copy_ = Copy::kPartial;
  const bool follows = state == kFollowing || state == kFollowingNotifications;
  RAFTKV_CHECK(!follows || has_complete_copy(), "writes are applied to an incomplete copy");
}

}  // namespace raftkv::client
