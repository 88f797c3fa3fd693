// The decisions of raftkv-cli migrate for one target, without clock or socket. Each state names a
// task. The caller performs it, and reports how it has ended to step().
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

namespace raftkv::client {

enum class MigrationState : uint8_t {
  kConnecting,              // send PSYNC to each primary, with the stored position if there is one
  kRequestingCopies,        // ask the primaries that could continue for a full copy, too
  kAwaitingFiles,           // keep the complete copy until all RDB files have arrived
  kCopying,                 // replace all keys by those of the RDB files
  kResuming,                // announce that no copy is needed
  kFollowing,               // apply the replication streams
  kDiscardingCopy,          // mark the copy as outdated, so that no cutover takes it
  kScanning,                // copy all keys by SCAN
  kFollowingNotifications,  // copy the keys that keyspace notifications name
  kReconnecting,            // wait until the source is back, and find its primaries
  kEnded,                   // by an error, a cutover, an abort or another migration
};

struct MigrationEvent {
  enum class Kind : uint8_t {
    kDone,            // the task is complete
    kAnswered,        // all primaries have accepted PSYNC
    kPsyncForbidden,  // a primary will never accept it
    kInterrupted,     // a connection to the source is lost
    kUnreplayable,    // slots have moved, or a command concerns the keys of other primaries
    kFailed,          // trying again would not help
  };

  Kind kind = Kind::kDone;
  std::string reason{};  // for the operator
  // kAnswered: the numbers of primaries that send a full copy, and that continue their stream.
  size_t copies = 0;
  size_t continuations = 0;
};

class MigrationMachine {
 public:
  // What the cluster has of the source's keys.
  // kOutdated: it was complete, but the streams can't be applied to it any more.
  enum class Copy : uint8_t { kNone, kPartial, kOutdated, kComplete };
  // Each full copy makes the source fork, so the attempts in a row are limited.
  static constexpr int kFailedCopiesMax = 5;

  explicit MigrationMachine(Copy copy) : copy_(copy) {}

  // Returns a warning for the operator, or an empty string. Aborts if the present task can't end
  // with `event`.
  std::string step(const MigrationEvent& event);

  MigrationState state() const { return state_; }
  bool has_complete_copy() const { return copy_ == Copy::kComplete; }
  // For how long the source's slots must stay in place before kReconnecting is done. A resharding
  // would otherwise make all primaries fork again for each slot.
  std::chrono::seconds settling_time() const;
  // Why the machine is in kDiscardingCopy or kEnded.
  const std::string& reason() const { return reason_; }

 private:
  std::string on_done();
  std::string on_answers(size_t copies, size_t continuations);
  std::string on_interruption(const std::string& reason);
  void enter(MigrationState state);

  MigrationState state_ = MigrationState::kConnecting;
  Copy copy_;
  bool by_scan_ = false;
  int failed_copies_ = 0;
  int discarded_copies_ = 0;
  std::string reason_;
};

}  // namespace raftkv::client
