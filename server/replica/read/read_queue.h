// Linearizable reads on the leader. They wait until the leader is known to still lead (thesis 6.4).
// They may run in any order that no connection can tell from the order in which it sent them.
//
// A read takes effect somewhere between two batches of writes:
//   not before   the last batch that its connection wrote to (ReadItem::after), and the index that
//                was granted for the read;
//   at latest    just before the first batch that is proposed after the read came
//                (ReadGroup::before). So it never sees a later write of its own connection. If a
//                turn has no time for the read, and the connection has not written since, it may
//                run before the next batch instead.
// The second bound also saves time: the commit of that batch proves that the leader led when the
// read came, so the read needs no other confirmation.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "server/replica/batch.h"
#include "server/replica/turn_share.h"

namespace raftkv::server {

// Reads that came in one turn, before the same batch.
struct ReadGroup {
  BatchNumber before = 0;
  uint64_t time_us = 0;  // the leader's clock when they came, by which deadlines are judged
  uint64_t came_us = 0;  // the same moment on the monotonic clock
  uint64_t number = 0;   // of the core's read (raft::Node::read); 0 until it is registered
  bool granted = false;
  raft::Index index = 0;  // if granted: the reads may run once this is applied
  std::string arguments;
  std::vector<ReadItem> items;  // that have not run yet
  size_t count = 0;             // including those that have run
};

enum class ReadResult : uint8_t {
  kDone,
  kUnsettled,  // it met a key whose deadline has passed but is not settled by the log: no reply
  kLent,       // it runs in another thread now, and nothing else can run in this turn
};

class ReadQueue {
 public:
  // `early`: deadlines after the time of the last applied entry are not settled, so the result may
  // be kUnsettled. Otherwise all deadlines up to the group's time are settled.
  using Run = std::function<ReadResult(const ReadGroup&, ReadItem&, bool early)>;

  // Adds a read that came at `time_us`, with its arguments as one payload item.
  void add(BatchNumber before, uint64_t time_us, uint64_t came_us, ReadItem&& item,
           std::string_view arguments);
  // Calls `number()` for each group that has no number yet.
  void register_groups(const std::function<uint64_t()>& number);
  // The groups with the numbers first..last may run once `index` is applied.
  void grant(uint64_t first, uint64_t last, raft::Index index);

  struct Outcome {
    bool more = false;  // some reads are left because `share` was over
    // Not 0: a read met an unsettled deadline and waits for this batch. The batch must be proposed,
    // even if it stays empty. If several reads wait, this is the newest batch.
    BatchNumber unsettled_before = 0;
  };
  // Runs the reads that are granted, and whose connection's writes are applied, until `share` is
  // over.
  Outcome run_granted(raft::Index applied, BatchNumber applied_batch, const TurnShare& share,
                      const Run& run);
  // Call this when the dataset is back after a read in another thread. Answers that read.
  Outcome finish_lent(const TurnShare& share, const Run& run);
  // Call this before the batch `number` is applied. Runs all reads that must come before it. False
  // if some of them are left because `share` was over.
  bool run_before(BatchNumber number, const TurnShare& share, const Run& run);
  // The dataset was lent for so long. The reads' age does not count this time, so that they are not
  // refused as too old.
  void stood_still(uint64_t us);
  // Calls `drop` in order for the reads before batch `number` (UINT64_MAX: all), and forgets them.
  // `drop` must refuse the read.
  void drop_before(BatchNumber number, const std::function<void(ReadItem&)>& drop);

  // --- on a follower, which proposes no batches

  // Postponed reads may try again. Those that came before `since_us` (monotonic) are passed to
  // `drop` and forgotten instead.
  void retry_postponed(uint64_t since_us, const std::function<void(ReadItem&)>& drop);
  // Calls `drop` in order for the reads that came before `since_us`, and forgets them.
  void drop_older(uint64_t since_us, const std::function<void(ReadItem&)>& drop);
  // Whether a group still waits to be granted, or to be registered.
  bool has_ungranted() const { return !groups_.empty() && !groups_.back().granted; }
  bool has_unregistered() const { return !groups_.empty() && groups_.back().number == 0; }
  // When the oldest read came; UINT64_MAX if there is none.
  uint64_t oldest_us() const { return groups_.empty() ? UINT64_MAX : groups_.front().came_us; }

  bool empty() const { return groups_.empty(); }
  // The batch before which the last reads must run; 0 if there are none.
  BatchNumber last_before() const { return groups_.empty() ? 0 : groups_.back().before; }
  // Bytes of the waiting reads and their arguments.
  size_t bytes() const { return bytes_; }

 private:
  ReadGroup& group(BatchNumber before, uint64_t time_us, uint64_t came_us);
  static void postpone(const ReadGroup& group, ReadItem& item, Outcome& outcome);
  void run_ready(bool slow, raft::Index applied, BatchNumber applied_batch, const TurnShare& share,
                 const Run& run, Outcome& outcome);
  ReadResult answer(const ReadGroup& group, ReadItem& item, const TurnShare& share, const Run& run,
                    bool early);
  void pass_on(BatchNumber number);
  static void forget(ReadGroup& group, size_t first, size_t end);
  static size_t bytes_of(const ReadGroup& group);
  void pop_finished();
  void pop_front();

  std::deque<ReadGroup> groups_;
  size_t bytes_ = 0;
  bool slow_first_ = false;
  bool lent_ = false;  // a read ran in another thread, and may not be answered yet
};

}  // namespace raftkv::server
