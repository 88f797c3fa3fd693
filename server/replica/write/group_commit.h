// Decides how long the open batch collects writes before it becomes a log entry. An entry costs a
// message and an fsync on every node, however many writes it contains.
//
// Pacing: a batch waits for the commit of the previous batch. If it were proposed earlier, it would
// only queue behind the fsync that is in progress. Between distant nodes the disks are idle for
// most of a commit, so batches are not paced there.
//
// Closed-loop clients send their next write as soon as they have a reply. If a batch were proposed
// when the first of them returns, the others would miss its fsync by microseconds. So if nearly all
// writes come from such clients, the batch also waits for the clients that were just answered. Each
// reply and each returning client extends that wait slightly, because they are processed in turn.
//
// Times are in microseconds on the monotonic clock. Main thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "server/replica/write/gates.h"

namespace raftkv::server {

class GroupCommit {
 public:
  // A batch waits for clients for up to `delay_us_max`, or three times as long while many
  // keep returning. 0: no batch waits.
  explicit GroupCommit(uint64_t delay_us_max) : delay_us_max_(delay_us_max) {}

  // Records a client's first write in a batch. `previous`: the batch of its last write, or 0.
  // `was_prompt`: what this function returned then. True if the client has returned promptly.
  bool record_write(BatchNumber previous, bool was_prompt, uint64_t now);
  // `prompt_clients`: how many of the batch's clients had returned promptly.
  void record_commit(BatchNumber batch, size_t prompt_clients, uint64_t now);
  // Records the time from a batch's proposal to its commit, and to the end of this node's fsync.
  void record_latency(uint64_t commit_us, uint64_t sync_us);

  // Until when the next batch should wait for clients; 0 if nobody is expected.
  uint64_t expected_until_us() const { return expected_clients_ != 0 ? expected_until_us_ : 0; }
  // False if so few writes are prompt that they may be prompt by chance.
  bool is_closed_loop() const;
  // Returns when the commit of a batch is overdue, so that the next batch stops waiting for it; 0
  // if batches are not paced. `synced_us`: the end of this node's fsync, or 0 if it is in progress.
  uint64_t commit_deadline_us(uint64_t proposed_us, uint64_t synced_us) const;

 private:
  struct Commit {
    BatchNumber batch = 0;
    uint64_t at_us = 0;
  };

  // A client is "prompt" if its next write arrives within this time after its last one committed,
  // or before the wait for it ends.
  uint64_t window_us() const;
  bool is_prompt(BatchNumber previous, uint64_t now) const;
  void update_deadline();

  const uint64_t delay_us_max_;
  std::array<Commit, 16> recent_commits_{};  // by batch number, modulo the size
  size_t expected_clients_ = 0;
  size_t returned_clients_ = 0;  // since the wait began
  uint64_t wait_began_us_ = 0;
  uint64_t expected_until_us_ = 0;
  // Moving averages.
  uint64_t commit_us_ = 0;
  uint64_t sync_us_ = 0;
  double prompt_share_ = 1;  // of the writes
};

}  // namespace raftkv::server
