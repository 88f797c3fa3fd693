// The writes that a leader has accepted and not yet answered. They pass three stages in batches:
//
//   open     collects the writes that arrive;
//   queued   has its time, and waits for a place in the log;
//   in log   is one entry, and waits until that is committed and applied.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "server/replica/batch.h"
#include "server/replica/consensus.h"
#include "server/replica/effects/effects.h"
#include "server/replica/group/leadership.h"
#include "server/replica/memory/memory_budget.h"
#include "server/replica/write/write_gathering.h"

namespace raftkv::server {

class WriteBatches {
 public:
  WriteBatches(Consensus& consensus, Leadership& leadership, MemoryBudget& memory,
               Effects& effects);

  // --- the open batch

  // `growth`: the result of MemoryBudget::growth_of() for this command.
  void add_write(ReplyTo origin, const CommandSpec& spec, Args args, const Growth& growth);
  // Adds encoded writes of this node itself, for which no client waits. If they are `urgent`, they
  // get an entry before the queued scripts, where that is possible.
  void add_own_writes(std::string_view commands, bool urgent);
  // Adds a read that follows a write of its connection in this batch. It takes no room in the log.
  void attach_read(ReplyTo origin, const CommandSpec& spec, Args args);
  // See Replica::add_transaction().
  void add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                       std::string_view arguments, bool read_only, bool watched, uint16_t slot,
                       const Growth& growth);
  const Batch& open() const { return open_; }
  // The batch will be proposed even if it stays empty, because its time settles deadlines.
  void force_open() { open_.forced = true; }
  // Until when the batch should wait for more writes (write_gathering.h); nothing if it should not.
  std::optional<raft::MonotonicUs> gathers_until();
  void close_open();

  // --- the first queued batch

  Batch* first_queued() { return queued_.empty() ? nullptr : &queued_.front(); }
  // The batch is in the log at `index` now.
  void proposed(raft::Index index);
  // Queues the part of the last proposed batch that was left out of its entry.
  void requeue(Batch rest);
  // The batch needs no entry, and its replies are taken care of.
  void drop_first_queued();

  // --- the first batch in the log

  size_t in_log() const { return in_log_.size(); }
  Batch& first_in_log() { return in_log_.front(); }
  void begin_applying();
  void end_applying();

  // --- all batches

  bool pending() const { return !in_log_.empty() || !queued_.empty() || open_.wanted(); }
  // Bytes of the commands that wait to be proposed.
  size_t waiting_bytes() const { return queued_bytes_ + open_.bytes(); }
  // Whether some scripts have not run yet, so that their writes are unknown.
  bool scripts_wait() const;
  bool rehearsal_waits() const;
  // The newest batch that holds a command, proposed or not.
  BatchNumber newest() const { return open_.items.empty() ? open_.number - 1 : open_.number; }
  BatchNumber applied() const { return applied_; }

  // Leadership is lost: answers all commands and forgets them. A write in the log may still take
  // effect, so its outcome is unknown. Other commands are redirected. `answered`: the items of the
  // first batch in the log that have their replies already. `before` is called before each batch,
  // for the reads that must be answered first.
  void refuse_all(size_t answered, const std::function<void(BatchNumber)>& before);

 private:
  // Whether a write that is added now is rehearsed, because earlier writes may make its growth
  // wrong. The rehearsal leaves it out if there is no memory for it.
  bool needs_trial(const Growth& growth) const;
  void keep_apart(bool scripts, bool trial, bool once);
  void count_growth(const Growth& growth);
  void close_if_ended();
  void note_writer(Session& session);
  void refuse(const Batch& batch, size_t first_item, bool in_log);
  void open_next();

  Consensus& consensus_;
  Leadership& leadership_;
  MemoryBudget& memory_;
  Effects& effects_;
  WriteGathering gathering_;
  Batch open_;
  std::deque<Batch> queued_;
  std::deque<Batch> in_log_;
  size_t queued_bytes_ = 0;
  BatchNumber applied_ = 0;
};

}  // namespace raftkv::server
