// The most recent messages and key changes of the log, from which a new leader resumes the
// subscriptions and watches of sidecar proxies (docs/internals/sidecar-proxy.md). Every node
// derives the same sequences from the log. They are not part of a snapshot. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>

#include "raft/types.h"
#include "resp/sidecar_protocol.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/format/payload.h"
#include "server/replica/state/database_key.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/write/gates.h"

namespace raftkv::server {

// The point after an entry and the given numbers of further events. A leader can name such a point
// when it executes a write, although the write has no log index yet.
struct EventPosition {
  raft::Index index = 0;
  uint64_t messages = 0;
  uint64_t changes = 0;
};

class EventHistory {
 public:
  using Message = std::variant<Publication, SubscriberCutoff>;
  static constexpr size_t kMessageBytesMax = size_t{16} << 20;
  static constexpr size_t kChangesMax = size_t{256} << 10;

  // `maxmemory`: the node's limit, or 0.
  EventHistory(const StateMachine& state, const Gates& gates, size_t maxmemory);

  // Events are recorded only while this is true. It depends only on the replicated state.
  bool active() const {
    return !state_.once().proxies().empty() &&
           state_.cluster_version() >= resp::sidecar::kResumptionVersion;
  }

  // --- recording; an event belongs to the batch of Gates::push_gate(), or to the replayed entry

  void add_message(Message&& message);
  void add_changes(std::span<const size_t> key_hashes);  // by DatabaseKeyHash
  void add_swap_of_databases();
  // Remembers only the channel of a message that is not in the log.
  void add_unlogged(const Publication& publication);
  void add_unlogged_of_unknown_channel();
  // Call this after each entry.
  void entry_applied(raft::Index index);
  // Drops the events of uncommitted writes.
  void roll_back();
  // The events up to and including this entry are unknown.
  void restart_after(raft::Index index);

  // --- reading

  // The position after the recorded events of this batch and earlier ones. It is valid on other
  // nodes once the batch is committed.
  EventPosition position(BatchNumber batch) const;
  // These increase by 1 when about an eighth of that sequence's capacity has been replaced.
  uint64_t message_turnover() const;
  uint64_t change_turnover() const;
  // True unless it is certain that none of the keys was modified. Expiry and flushes do not count,
  // because EXEC checks whether the keys still exist.
  bool may_have_changed(const EventPosition& since, std::span<const DatabaseKeyView> keys) const;
  // These stop and return false if visit() does, or if the history is incomplete.
  bool visit_messages(const EventPosition& since,
                      const std::function<bool(const Message&)>& visit) const;
  bool visit_unlogged(const EventPosition& since,
                      const std::function<bool(const Publication&)>& visit) const;

 private:
  // Numbers of events since the process started.
  struct Counts {
    uint64_t messages = 0;
    uint64_t changes = 0;
  };
  // Where the recent entries end in one sequence. Each sequence has its own, so that a busy writer
  // does not push the position of an idle subscriber out of the history.
  class EntryEnds {
   public:
    // `count`: the events up to the end of that entry.
    void add(raft::Index index, uint64_t count);
    void restart(raft::Index index, uint64_t count) { ends_.assign(1, {index, count}); }
    bool has_events() const { return ends_.size() > 1; }
    uint64_t last_count() const { return ends_.back().count; }
    uint64_t turnover() const;
    // How many of `total` events follow that entry and `further` events; nothing if unknown.
    std::optional<uint64_t> count_after(raft::Index index, uint64_t further, uint64_t total) const;

   private:
    struct End {
      raft::Index index = 0;
      uint64_t count = 0;
    };
    std::deque<End> ends_{1};  // the oldest known position, then the entries with events
    uint64_t added_ = 0;
  };
  struct BatchEnd {
    BatchNumber batch = 0;
    Counts counts{};
    bool swaps = false;
  };

  BatchEnd& extend_batch();
  Counts committed() const { return {message_ends_.last_count(), change_ends_.last_count()}; }

  const StateMachine& state_;
  const Gates& gates_;
  const size_t message_bytes_max_;
  std::deque<Message> messages_;
  size_t message_bytes_ = 0;
  uint64_t total_message_bytes_ = 0;
  std::deque<size_t> changes_;  // hashes of keys
  Counts total_;
  raft::Index applied_ = 0;
  raft::Index last_swap_ = 0;
  EntryEnds message_ends_;
  EntryEnds change_ends_;
  std::deque<BatchEnd> uncommitted_;
  // The applied index at the latest unlogged message, by Publication::to_shard and channel.
  std::map<std::pair<bool, std::string>, raft::Index> unlogged_;
  size_t unlogged_bytes_ = 0;
  raft::Index unlogged_known_from_ = 0;
};

}  // namespace raftkv::server
