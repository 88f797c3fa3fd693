// The clients of this node that want to know of changes to keys: WATCH, blocked clients, CLIENT
// TRACKING and keyspace notifications. All of them follow the key events of the handlers.
//
// A command may still be undone while it runs. So its effects on other clients are deferred until
// deliver(). Each node notifies its own clients, so the nodes exchange no messages for it. Main
// thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "server/command/connection/tracking.h"
#include "server/command/core/key_events.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/core/consensus.h"
#include "server/replica/observers/event_history.h"
#include "server/replica/observers/key_waits.h"
#include "server/replica/observers/local_delivery.h"
#include "server/replica/observers/watch_table.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/write/gates.h"

namespace raftkv::server {

class KeyObservers final : private KeyListener {
 public:
  KeyObservers(const Consensus& consensus, const StateMachine& state, Gates& gates,
               EventHistory& history, LocalDelivery& delivery)
      : consensus_(consensus),
        state_(state),
        gates_(gates),
        history_(history),
        delivery_(delivery) {}

  EventHistory& history() { return history_; }
  LocalDelivery& delivery() { return delivery_; }
  WatchTable& watches() { return watches_; }
  KeyWaits& key_waits() { return key_waits_; }
  const KeyWaits& key_waits() const { return key_waits_; }
  Tracking& tracking() { return tracking_; }
  const Tracking& tracking() const { return tracking_; }

  // The listener for the next command. Null if no client cares.
  KeyListener* listener() {
    replaying_ = false;
    const bool observed = !watches_.empty() || !key_waits_.empty() || tracking_.active() ||
                          state_.settings().events.any() || history_.active();
    return observed ? this : nullptr;
  }

  // The same for a replay. That has no memory ceiling, and is never undone, so the effects of a
  // command with many keys are delivered in parts.
  KeyListener* replay_listener() {
    KeyListener* const self = listener();
    replaying_ = true;
    return self;
  }

  // Queues `effect` for deliver(), in order with the notifications of the key events so far.
  void defer(std::function<void()> effect) { deferred_.push_back(std::move(effect)); }
  // These queue the effect of a log record.
  void defer_message(Publication publication);
  void defer_cutoff(const SubscriberCutoff& cutoff);
  // Runs the deferred effects. Their pushes wait behind `gate`. `author`: the id of the client of
  // this node that has caused them, or 0.
  void deliver(Gate gate, uint64_t author) {
    if (!deferred_.empty() || !changed_keys_.empty()) deliver_deferred(gate, author);
  }
  void discard() {
    deferred_ = {};
    changed_keys_ = {};
  }

  // Call this before the dataset is dropped for another node's.
  void before_snapshot_install();
  // The dataset was replaced by another node's, so any key may have changed.
  void snapshot_installed();
  // The shard has stopped serving some slots.
  void slots_lost();
  // Sends the invalidations of CLIENT TRACKING BCAST, and handles the loss of the leader. `newest`:
  // the gate of the last write that this node has executed.
  void end_turn(Gate newest);

 private:
  void on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                    std::string_view key) override;
  void all_changed(const AffectedDatabases& databases) override;

  void deliver_deferred(Gate gate, uint64_t author);
  void notify_change(const DatabaseKeyView& key, EventClass event_class, std::string_view event);
  void notify_subscribers(EventClasses wanted, const DatabaseKeyView& key, EventClass event_class,
                          std::string_view event, bool record);

  const Consensus& consensus_;
  const StateMachine& state_;
  Gates& gates_;
  EventHistory& history_;
  LocalDelivery& delivery_;
  WatchTable watches_;
  KeyWaits key_waits_{[this] { return consensus_.ports().now_monotonic_us(); }};
  Tracking tracking_;
  std::vector<std::function<void()>> deferred_;
  std::vector<size_t> changed_keys_;  // their hashes, for the history
  uint64_t author_ = 0;               // of the effects that are being delivered
  size_t scanned_keys_ = 0;           // in this turn, for flushes and swaps
  std::optional<uint64_t> proxy_writes_before_install_;
  bool replaying_ = false;
  bool knows_leader_ = false;
  raft::MonotonicUs leaderless_deadline_us_ = UINT64_MAX;  // if there is still no leader by then
};

}  // namespace raftkv::server
