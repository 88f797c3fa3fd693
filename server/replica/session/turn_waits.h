// The sessions whose commands wait, and that a turn asks whether they can go on. Many waits have a
// reason that is the same for all clients, such as CLIENT PAUSE. Of these a turn asks only one
// session, however many wait.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace raftkv::server {

class Session;

// What a command waits for.
enum class WaitReason : uint8_t {
  kNone,
  kDrained,     // the replies to the commands before it
  kDataset,     // the end of a long command that uses the dataset
  kOwnLoan,     // the end of its own long read; after kDataset, so that the others come first
  kReplica,     // room in the replica's queues, and the end of all waits for kMemory
  kMemory,      // the writes that are under way: then it is known how much memory is free
  kApplied,     // the batches that were proposed before WATCH
  kScripts,     // scripts that have not run yet, and may write to the watched keys
  kReplicated,  // WAIT; in ReplicationWaits
  kSynced,      // WAITAOF: until this node has synced the last write; in ReplicationWaits
  kAdmin,       // RAFT.MEMBERS, RAFT.TRANSFER
  kSaved,       // SAVE
  kBus,         // room for more published messages
  kElement,     // BLPOP and its relatives; in KeyWaits
  kPause,       // the end of a pause of all commands
  kWritePause,  // the end of a pause of writes
};

class TurnWaits {
 public:
  void add(Session* session, WaitReason reason) {
    of(reason).push_back(session);
    ++size_;
  }
  void remove(Session* session, WaitReason reason) { size_ -= std::erase(of(reason), session); }

  bool empty() const { return size_ == 0; }
  // How many of them wait for other clients, or for the end of a pause.
  size_t blocked_count() const;
  // When a change of members is given up, on the monotonic clock. UINT64_MAX: never.
  uint64_t next_deadline() const;
  // Removes and returns the sessions that can go on.
  std::vector<Session*> take_ready();

 private:
  std::vector<Session*>& of(WaitReason reason) { return waits_[static_cast<size_t>(reason)]; }

  std::array<std::vector<Session*>, static_cast<size_t>(WaitReason::kWritePause) + 1> waits_;
  size_t size_ = 0;  // of all lists together
};

}  // namespace raftkv::server
