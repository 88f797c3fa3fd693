// The sessions with a waiting command, which each turn polls. If the reason is the same for all
// clients, such as CLIENT PAUSE, only one session is polled. Main thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace raftkv::server {

// What a command waits for.
enum class WaitReason : uint8_t {
  kNone,
  kDrained,      // the replies to the commands before it
  kIdle,         // Executor::idle()
  kReadable,     // Executor::may_read()
  kWritable,     // Executor::may_write()
  kReadIndex,    // its round of the ReadBarrier, or an entry that settles a TTL
  kReplicated,   // WAIT; in ReplicationWaits
  kSynced,       // WAITAOF: until this node has synced the last write; in ReplicationWaits
  kAdmin,        // RAFT.MEMBERS, RAFT.TRANSFER
  kSaved,        // SAVE
  kUsers,        // the outcome of a change of its user
  kBus,          // room for more published messages
  kSubscribers,  // the end of SidecarLinks::hides_counts()
  kHandoff,      // the handoff of the slots that this shard has imported
  kSuccessor,    // the end of the election of a leadership transfer
  kMemory,       // room below the memory ceiling; such commands resume one by one, in order
  kPause,        // the end of a pause of all commands
  kWritePause,   // the end of a pause of writes
};

// A session, as the lists of waiting commands see it.
class Waiter {
 public:
  // True if the condition for which its command waits has cleared.
  virtual bool can_resume() = 0;
  // Called after its removal from the list. Executes its command again.
  virtual void resume() = 0;
  // When can_resume() may become true without any input, on the monotonic clock; UINT64_MAX: never.
  virtual uint64_t deadline_us() const = 0;
  // For WaitReason::kMemory: the allowance that its command waits for.
  virtual size_t awaited_bytes() const { return 0; }

 protected:
  ~Waiter() = default;
};

class TurnWaits {
 public:
  void add(Waiter* waiter, WaitReason reason) {
    of(reason).push_back(waiter);
    ++size_;
  }
  // For a command that has been first before, and keeps its place.
  void add_first(Waiter* waiter, WaitReason reason) {
    of(reason).insert(of(reason).begin(), waiter);
    ++size_;
  }
  void remove(Waiter* waiter, WaitReason reason) { size_ -= std::erase(of(reason), waiter); }

  bool empty() const { return size_ == 0; }
  // How many of them wait for other nodes, for a snapshot, or for the end of a pause.
  size_t blocked_count() const;
  // Of the first command that waits for memory; 0 if there is none.
  size_t awaited_bytes() const;
  // The earliest Waiter::deadline_us().
  uint64_t next_deadline() const;
  // Removes and returns the sessions that can resume.
  std::vector<Waiter*> take_ready();

 private:
  std::vector<Waiter*>& of(WaitReason reason) { return waits_[static_cast<size_t>(reason)]; }
  const std::vector<Waiter*>& of(WaitReason reason) const {
    return waits_[static_cast<size_t>(reason)];
  }

  std::array<std::vector<Waiter*>, static_cast<size_t>(WaitReason::kWritePause) + 1> waits_;
  size_t size_ = 0;  // of all lists together
};

}  // namespace raftkv::server
