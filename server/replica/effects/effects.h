// What a command means for other clients than its own. A write is reported here twice:
//
// * when the leader accepts it: its keys count as changed for WATCH;
// * when it is applied: clients that wait for its keys wake up, and the notifier tells subscribers
//   and clients that cache the keys.
//
// Published messages leave here, too. Only the loop's thread uses this class.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/connection/tracking.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/replica/apply/run_beside.h"
#include "server/replica/batch.h"
#include "server/replica/consensus.h"
#include "server/replica/effects/bus_receiver.h"
#include "server/replica/effects/bus_sender.h"
#include "server/replica/effects/key_notifier.h"
#include "server/replica/effects/key_waits.h"
#include "server/replica/effects/watch_table.h"
#include "server/replica/group/members.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class Effects {
 public:
  Effects(Consensus& consensus, const Members& members, StateMachine& state)
      : consensus_(consensus),
        members_(members),
        state_(state),
        notifier_(state.settings(), subscriptions_, tracking_),
        bus_sender_(consensus, members),
        bus_receiver_(consensus, subscriptions_) {}

  // The clients that want to know.
  WatchTable& watches() { return watches_; }
  KeyWaits& key_waits() { return key_waits_; }
  const KeyWaits& key_waits() const { return key_waits_; }
  Subscriptions& subscriptions() { return subscriptions_; }
  Tracking& tracking() { return tracking_; }
  const Tracking& tracking() const { return tracking_; }
  KeyNotifier& notifier() { return notifier_; }

  void write_accepted(const CommandSpec& spec, Args args, uint32_t database);
  // `commands`: whole items of an entry's payload.
  void writes_applied(std::string_view commands) {
    if (!key_waits_.empty()) [[unlikely]]
      wake_waiting(commands);
  }
  void key_expired(const PlacedKeyView& key);
  // Delivers the effects of `commands`, which ran in another thread. Call this while their reply is
  // being written.
  void ran_beside(const RunBeside& run, const ReplyTo& origin, std::string_view commands);
  // The same for a read that did not involve the leader.
  void stale_read_ran_beside(const Session& session, const RunBeside& run, bool tracked);

  // For CLIENT TRACKING: the client may cache the keys that this command read. Call this before the
  // reply is complete.
  void remember_read(const Session& session, const CommandSpec& spec, Args args);
  // The same for a read that ran when at least `applied` was applied, and is answered only now.
  void remember_earlier_read(const Session& session, const CommandSpec& spec, Args args,
                             raft::Index applied);
  void remember_keys(const Session& session, const std::vector<std::string>& keys);
  // The dataset was replaced by another node's, so any key may have changed.
  void snapshot_installed();
  // Call this at the end of each turn.
  void end_turn();

  // Sends the message to the subscribers of all members; returns how many of this node get it.
  size_t publish(const Publication& publication);
  // Whether clients must wait before they publish more, because another member lags behind.
  bool bus_is_full() const { return bus_sender_.full(); }
  // Whether published messages are on their way to a member that is not known to be down.
  bool bus_awaits_acks() const { return bus_sender_.awaits_acks(); }
  // Takes a note about published messages. False if the note is of another kind.
  bool on_side_message(raft::NodeId from, std::string_view note);
  // When a turn is needed even without input, on the monotonic clock.
  raft::MonotonicUs next_deadline() const;
  // Completes the reply, then sends the messages that the transaction and its scripts have
  // published, in their order.
  void end_reply(const ReplyTo& origin, const TransactionPlan* plan,
                 std::span<const ScriptOutcome> outcomes = {});

 private:
  void wake_waiting(std::string_view commands);
  void wake_waiting(const CommandSpec& spec, Args args, uint32_t database);
  void wake_waiting_for(const CommandSpec& spec, const PlacedKeyView& key);
  void wake_readers(const CommandSpec& spec, const PlacedKeyView& key, const data::Entry* entry);
  // Wakes the clients that wait for consumer groups of a stream that was deleted.
  void wake_consumers(const PlacedKeyView& key);

  Consensus& consensus_;
  const Members& members_;
  StateMachine& state_;
  WatchTable watches_;
  KeyWaits key_waits_;
  Subscriptions subscriptions_;
  Tracking tracking_;
  KeyNotifier notifier_;
  BusSender bus_sender_;
  BusReceiver bus_receiver_;
  bool is_member_ = false;
  bool knows_leader_ = false;
  raft::MonotonicUs cut_off_at_us_ = UINT64_MAX;  // if there is still no leader by then
};

}  // namespace raftkv::server
