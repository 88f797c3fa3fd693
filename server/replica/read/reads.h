// Runs the reads of clients. A linearizable read waits in a queue (read_queue.h) until the core has
// confirmed who leads, and until this node has applied all that was committed before the read came.
// A follower asks the leader for that (follower_reads.h).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "server/replica/apply/keys_ahead.h"
#include "server/replica/apply/lender.h"
#include "server/replica/consensus.h"
#include "server/replica/dataset/dataset.h"
#include "server/replica/effects/effects.h"
#include "server/replica/group/leadership.h"
#include "server/replica/read/follower_reads.h"
#include "server/replica/read/read_queue.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class Reads {
 public:
  Reads(Consensus& consensus, StateMachine& state, Lender& lender, const Dataset& dataset,
        Leadership& leadership, Effects& effects, WriteBatches& batches, TurnShare& share)
      : consensus_(consensus),
        state_(state),
        lender_(lender),
        dataset_(dataset),
        leadership_(leadership),
        effects_(effects),
        batches_(batches),
        share_(share),
        on_follower_(consensus, state, leadership, queue_) {}

  // `is_short`: the caller has found that the read is not a long command with the present dataset.
  void add(ReplyTo origin, const CommandSpec& spec, Args args, bool is_short = false);
  void add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                       std::string_view arguments, uint16_t slot);
  // Whether reads depend on this batch, so that it needs an entry even if it writes nothing.
  bool need_entry(BatchNumber number) const {
    return settles_deadlines_ >= number || queue_.last_before() > number;
  }
  // Adds the replies of a batch of scripts that have only read. They wait like other reads.
  void add_replies(const Batch& batch, std::span<ScriptOutcome> outcomes);

  // Asks the core to confirm the reads that have come since the last call.
  void ask_core();
  void grant(const raft::ReadGrant& grant);
  // Runs granted reads until the time of this turn is used up.
  void run_granted();
  // Whether run_granted() has left some for the next turn.
  bool more() const { return more_; }
  // Runs the reads that must not see this batch. False if some are left for the next turn.
  bool run_before(BatchNumber number) { return queue_.run_before(number, share_, run_); }
  // Runs a read that stands between two writes of the batch that is being applied.
  void run_attached(const Batch& batch, const BatchItem& item);
  // Redirects the reads that came before this batch; by default all.
  void redirect_before(BatchNumber number = UINT64_MAX);

  // Begins to run a read in another thread.
  void lend(const std::shared_ptr<RunBeside>& run);
  // Answers the queued read that has run in another thread, if there is one.
  void answer_lent();
  // The dataset was lent for so long. That does not count towards the age of reads.
  void stood_still(uint64_t us) { queue_.stood_still(us); }

  // The clock for reads that do not involve the leader. The log's time stops when nobody writes, or
  // when the leader can't be reached. With that time alone, keys would not expire.
  data::Clock local_clock() const {
    const data::TimeMs now =
        consensus_.clock().known()
            ? consensus_.log_now_ms()
            : static_cast<data::TimeMs>(consensus_.ports().now_wall_us() / 1000) +
                  state_.unix_epoch();
    return data::Clock::at(std::max(now, state_.log_time_ms()));
  }
  // If such a read takes long, begins to run it in another thread. Else returns null.
  std::shared_ptr<RunBeside> lend_stale_read(const CommandSpec& spec, Args args,
                                             const ClientState& client);
  // The same for a transaction of such reads. Takes `plan` only if the transaction is long.
  std::shared_ptr<RunBeside> lend_stale_transaction(std::unique_ptr<TransactionPlan>& plan,
                                                    std::string_view arguments,
                                                    const ClientState& client);
  // Runs such a transaction in the loop.
  void run_stale_transaction(const Asker& asker, const TransactionPlan& plan,
                             std::string_view arguments, resp::ReplyWriter& reply);

  bool empty() const { return queue_.empty(); }
  size_t bytes() const { return queue_.bytes(); }
  raft::MonotonicUs next_deadline() const { return on_follower_.next_deadline(); }

 private:
  void enqueue(ReadItem&& item, std::string_view arguments);
  void prefetch_keys(const ReadGroup& group, const ReadItem& item);
  void settle_deadlines(BatchNumber before);
  ReadResult run_read(const ReadGroup& group, ReadItem& item, bool early);
  bool run_read_steps(const Asker& asker, PayloadReader& reader, const CommandSpec* spec,
                      const TransactionPlan* plan, data::Clock clock, resp::ReplyWriter& reply);
  void lend_read(ReadItem& item, std::string_view bytes, data::Clock clock);
  void lend_stale(const std::shared_ptr<RunBeside>& run, const ClientState& client);
  ReadResult answer_lent_read(ReadItem& item);

  Consensus& consensus_;
  StateMachine& state_;
  Lender& lender_;
  const Dataset& dataset_;  // says whether the keys may be read; state_ has them
  Leadership& leadership_;
  Effects& effects_;
  WriteBatches& batches_;
  TurnShare& share_;
  ReadQueue queue_;
  FollowerReader on_follower_;
  const ReadQueue::Run run_ = std::bind_front(&Reads::run_read, this);
  KeysAhead ahead_{state_.databases()};
  bool more_ = false;
  // The newest batch that must be proposed because a read waits for its time.
  BatchNumber settles_deadlines_ = 0;
  std::string encoded_;            // the arguments of a read before they are queued
  PayloadReader read_reader_{""};  // keeps its argument vector between reads
};

}  // namespace raftkv::server
