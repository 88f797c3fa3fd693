// Group commit for closed-loop clients, which send their next write as soon as they have a reply.
//
// If a batch were proposed when the first of them returns, the others would miss its sync by
// microseconds, wait for it to end, and then wait for their own. So after a commit the next batch
// waits until the clients that were just answered have returned. A client is expected only if it
// returned promptly the last time. A single client never waits, because nobody else is expected.
//
// Many clients take long to return, because their replies and requests are processed one after the
// other. So each of them extends the wait a little. Clients with a fixed rate return too far apart
// to keep it going.
//
// Clients may also have split into two groups that use the disk in turns, so that each write takes
// two syncs. One group is faster if a commit and the return of all clients together take less than
// that. Then a batch waits for the one in flight, and for its clients.
//
// Times are in microseconds on the monotonic clock. Main thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "server/replica/write/gates.h"

namespace raftkv::server {

class ReturningClients {
 public:
  // A batch waits for clients for up to `delay_us_max`, or three times as long while many
  // keep returning. 0: no batch waits.
  explicit ReturningClients(uint64_t delay_us_max) : delay_us_max_(delay_us_max) {}

  // Records a client's first write in a batch. `previous`: the batch of its last write, or 0.
  // `was_prompt`: what this function returned then. True if the client has returned promptly.
  bool record_write(BatchNumber previous, bool was_prompt, uint64_t now);
  // `prompt_clients`: how many of the batch's clients had returned promptly.
  void record_commit(BatchNumber batch, size_t prompt_clients, uint64_t now);
  // Records how long a batch that was alone in flight took to commit, and to sync on this node.
  void record_latency(uint64_t commit_us, uint64_t sync_us);

  // Until when the next batch should wait for clients; 0 if nobody is expected.
  uint64_t expected_until_us() const { return expected_clients_ != 0 ? expected_until_us_ : 0; }
  // How long after its proposal a batch with prompt clients should hold back the next one, while
  // `writers` clients write; 0: not at all.
  uint64_t merge_timeout_us(size_t writers) const;

 private:
  struct Commit {
    BatchNumber batch = 0;
    uint64_t at_us = 0;
  };

  // A client is "prompt" if its next write arrives within this time after its last one committed,
  // or before the wait for it ends.
  uint64_t window_us() const;
  void update_deadline();

  const uint64_t delay_us_max_;
  std::array<Commit, 16> recent_commits_{};  // by batch number, modulo the size
  size_t expected_clients_ = 0;
  size_t returned_clients_ = 0;  // since the wait began
  uint64_t wait_began_us_ = 0;
  uint64_t expected_until_us_ = 0;
  uint64_t ns_per_return_ = 0;  // in the last wait
  // Moving averages.
  uint64_t commit_us_ = 0;
  uint64_t sync_us_ = 0;
};

}  // namespace raftkv::server
