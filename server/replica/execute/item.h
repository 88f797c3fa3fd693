// One atomic step of execution: a command, a transaction or a script. An item takes effect as a
// whole, or it is undone and leaves no event and no message. It collects its reply, and the records
// for the log: the commands that have changed something. Main thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/memory_ceiling.h"
#include "resp/reply_writer.h"
#include "server/command/acl/audit.h"
#include "server/command/acl/authorize.h"
#include "server/command/core/client_state.h"
#include "server/command/core/host.h"
#include "server/command/core/session_commands.h"
#include "server/replica/core/consensus.h"
#include "server/replica/execute/change_collector.h"
#include "server/replica/feed/replication_feed.h"
#include "server/replica/format/payload.h"
#include "server/replica/memory/memory_budget.h"
#include "server/replica/observers/key_observers.h"
#include "server/replica/observers/pub_sub.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/write/gates.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

// By this much a batch of an import may exceed --max_entry_bytes. So the largest element that a
// client could write still fits, together with the rest of its batch.
inline constexpr size_t kImportSlackBytes = size_t{1} << 20;

class Item;

class ReceiptWriter {
 public:
  // Called last in each item that has written. May log a record, or stop the item.
  virtual void write_receipt(Item& item) = 0;
  // True if the client's published messages go through the log instead of the bus.
  virtual bool logs_messages() const = 0;

 protected:
  ~ReceiptWriter() = default;
};

// The client on whose behalf commands, transactions and scripts run.
struct Requester {
  ClientState& client;
  Host& host;
  SessionCommands* session = nullptr;  // set before its first item
  Writer writer{};
  // What the client's last reply waits for. Its later replies and messages can't be sent earlier.
  Gate last_gate{};
  // A script of this client has called PUBLISH. So its later scripts wait, as PUBLISH does, while
  // too many messages are queued for other nodes.
  bool scripts_publish = false;
  ReceiptWriter* receipts = nullptr;  // set for a client of a sidecar proxy
  // If set, called before an item reveals a subscriber count. False: the item must stop.
  std::function<bool()> may_count_subscribers{};
};

// Which data a command, transaction or script sees.
struct View {
  enum class Kind : uint8_t {
    kNone,       // it needs no data
    kExecuted,   // a leader's state with the writes in flight; it may write
    kCommitted,  // the applied log; it only reads
  };
  Kind kind = Kind::kNone;
  data::Clock clock{};         // of kCommitted
  bool only_reads = false;     // of kExecuted: it may run while writes have to wait
  bool yields_memory = false;  // it must not use MemoryBudget::reserved(), and can wait instead
};

class Item {
 public:
  Item(const Consensus& consensus, StateMachine& state, const MemoryBudget& memory,
       KeyObservers& observers, PubSub& pub_sub, const Gates& gates, ReplicationFeed& feed)
      : consensus_(consensus),
        state_(state),
        memory_(memory),
        observers_(observers),
        pub_sub_(pub_sub),
        gates_(gates),
        feed_(feed),
        recorder_(feed.recorder()) {}

  // --- for the code that runs in the item

  resp::ReplyBuffer& reply() { return reply_; }
  // Runs a command that needs data, but no script. `client`: for the slow log, or null. Does
  // nothing once the item is stopped.
  void run(const CommandSpec& spec, Args args, uint32_t database, resp::ReplyWriter& reply,
           const ClientState* client);
  // For an item of the node itself: runs a write in the form that the log has, without checks.
  void run_as_logged(Args args, uint32_t database);
  // Applies and logs the record, and returns the result of OnceTable::apply().
  bool log_proxy_record(const ProxyRecord& record);
  void log_cutoff(const SubscriberCutoff& cutoff);
  // True if the rules about slots apply to this item.
  bool checks_slots() const { return checks_slots_; }
  // True if the call may run by these rules; run() checks that, too. Else it has replied with an
  // error, or has stopped the item.
  bool admits(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
    return !checks_slots_ || admits_by_slot(spec, args, reply);
  }
  // The slot of a key of the call that this shard does not serve.
  std::optional<uint16_t> foreign_slot(const CommandSpec& spec, Args args) const;
  // Checks the ACL for a call that has not just passed admission. A denial is recorded with
  // `context` (acl::DenialLog).
  acl::Denial check_permission(const CommandSpec& spec, Args args, std::string_view context);
  // Replies NOPERM and returns true if the call uses a RAFT.ONCE session that another user has
  // opened. The session's cached replies may show keys of that user.
  bool rejects_foreign_session(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  // Null if the key is absent or has expired. The reply then waits for uncommitted writes to it.
  const data::Entry* find(const DatabaseKeyView& key);
  bool exists(const DatabaseKeyView& key) { return find(key) != nullptr; }
  // Holds the reply back until all writes executed so far are committed.
  void depend_on_all();
  // Holds the reply back until the changes before `position` in the undo log are committed.
  void depend_on(data::UndoLog::Position position) {
    used_data_ = true;
    dependency_ = std::max(dependency_, position);
  }
  // Publishes the message if the item takes effect. Returns the number of its subscribers on this
  // node.
  size_t publish(Publication publication);
  // Call this for PUBSUB; see SidecarLinks::hides_counts().
  void depend_on_subscribers();
  // CLIENT TRACKING: the client may cache the keys of this call.
  void track_read_keys(const CommandSpec& spec, Args args);
  // Deletes up to `limit` expired keys and fields, and returns how many.
  size_t expire(size_t limit);

  // True if writes since the last append_change_events() have affected a change stream.
  bool affects_change_streams() const { return !changes_.empty(); }
  size_t change_event_bytes_max() const { return changes_.event_bytes_max(); }
  // Appends the events of those writes. Stops the item if a change stream refuses them. Returns
  // by how many bytes the streams have grown.
  size_t append_change_events();
  // For ChangeWriter: runs a write that needs no permission and causes no further events.
  void run_on_change_stream(const ChangeRule& rule, const CommandSpec& spec, Args args);
  bool exceeds_maxmemory() const { return memory_.exhausted(); }
  // True if full streams with KEEP have taken the dataset well beyond maxmemory. Expiry, and
  // deletions that would add to these streams, must then wait for their consumers.
  bool change_streams_overflow() const;

  // Aborts the item, so it has no effect. The client gets `error`, which has neither '-' nor CRLF.
  void stop(std::string_view error);
  // Like stop(), for a limit on size, of which the operator must learn.
  void stop_for_size(std::string_view error);
  bool stopped() const { return !error_.empty(); }
  bool timed_out() const { return timed_out_; }
  // If it was stopped at the memory ceiling: how many bytes it was allowed to allocate. Else 0.
  size_t exceeded_allowance() const { return out_of_memory_ ? allowance_ : 0; }
  bool is_too_large() const { return too_large_; }
  const std::string& error() const { return error_; }
  // Aborts the item if it has taken too much memory or time. For work outside of run().
  void check_ceiling();
  // Runs work(), which must be exception safe, and stops it and the item at the ceiling.
  template <typename Work>
  void run_guarded(Work work) {
    if (!ceiling_->guard(work)) stop_at_ceiling();
  }
  // Raises the item's memory class to at least `write`.
  void raise_memory_class(MemoryClass write) { memory_class_ = std::max(memory_class_, write); }

  Requester& requester() const { return *requester_; }
  const data::Clock& clock() const { return clock_; }
  const ReplayInputs& replay_inputs() const { return replay_inputs_; }  // at its beginning
  // The log's time at its beginning, or for a read of committed data that of its clock.
  uint64_t time_us() const {
    return view_ == View::Kind::kExecuted ? replay_inputs_.time_us
                                          : static_cast<uint64_t>(clock_.now) * 1000;
  }
  bool may_write() const { return may_write_; }
  bool wrote() const { return !records_.empty(); }
  bool logged_message() const { return logged_message_; }

  // --- for the executor

  // `requester`: null for an item of the node itself, which has no ceiling. For View::kExecuted the
  // state's replay inputs must be set.
  void begin(Requester* requester, const View& view);
  // Memory allocated between pause() and resume(), while a script yields, is not charged to the
  // item.
  void pause() { ceiling_->pause(); }
  void resume() { ceiling_->resume(); }
  // Aborts the item unless the ceiling leaves room for MemoryBudget::charge_for_entry().
  void check_room_for_entry(size_t charge);
  // Removes the item's limits, for the evictions that follow its commands.
  void remove_ceiling() {
    ceiling_.reset();
    checks_slots_ = false;
  }
  // Rolls back a stopped item. No command may run in it afterwards.
  void end();

  View::Kind view() const { return view_; }
  // True after run_as_logged(): no limit may stop what other shards have decided.
  bool is_mandatory() const { return mandatory_; }
  bool is_import_batch() const { return is_import_batch_; }
  bool used_data() const { return used_data_; }
  data::UndoLog::Position dependency() const { return dependency_; }
  // True if the item saw a key as expired that has not yet expired at the log's committed time.
  bool unsettled() const { return saw_uncommitted_expiry_; }
  MemoryClass memory_class() const { return memory_class_; }
  std::string_view records() const { return records_; }
  // For WriteBatches::add(), after end().
  std::string& records_for_batch() { return records_; }
  const std::optional<Flush>& flush() const { return flush_; }
  data::UndoLog::Position savepoint() const { return savepoint_; }

 private:
  void run_write(const CommandSpec& spec, Args args, uint32_t database, resp::ReplyWriter& reply,
                 const Caller& caller);
  void run_own_write(const CommandSpec& spec, Args args, uint32_t database,
                     resp::ReplyWriter& reply, const Caller& caller);
  void change_users(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                    const Caller& caller);
  // import_batch.cc
  void apply_import(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                    const Caller& caller);
  std::string run_imported(Args args, uint32_t& database);
  // change_calls.cc
  void change_rule(const CommandSpec& spec, Args args, uint32_t database, resp::ReplyWriter& reply,
                   const Caller& caller);
  bool admits_consumer(const CommandSpec& spec, Args args, uint32_t database);
  std::string validate_rule(const ChangeRule& rule) const;
  std::string validate_rule_limits(std::span<const ChangeRule> added) const;
  // shard_calls.cc
  bool admits_by_slot(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  void run_shard_command(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                         const Caller& caller);
  std::string validate_shard_call(StateOperation operation, const ShardCall& call) const;
  void show_shard(const CommandSpec& spec, resp::ReplyWriter& reply);
  uint64_t session_owner() const;
  bool user_is_unrestricted() const;
  bool rejects_excess_session(resp::ReplyWriter& reply);
  void audit(acl::Audit::Record record);
  void on_result(RunResult result, const CommandSpec& spec, Args args);
  void stop_at_ceiling();
  void stop_at_entry_limit(std::string_view subject, size_t bytes);
  void log_message(Publication publication);
  void before_counting_subscribers();
  void add_record(Args args, uint32_t database, std::string_view pattern_results);

  const Consensus& consensus_;
  StateMachine& state_;
  const MemoryBudget& memory_;
  KeyObservers& observers_;
  PubSub& pub_sub_;
  const Gates& gates_;
  const ReplicationFeed& feed_;
  WriteRecorder& recorder_;
  ChangeCollector changes_{state_};

  Requester* requester_ = nullptr;
  View::Kind view_ = View::Kind::kNone;
  bool may_write_ = false;
  bool checks_slots_ = false;
  bool mandatory_ = false;
  data::Clock clock_;
  ReplayInputs replay_inputs_;
  data::UndoLog::Position savepoint_ = 0;
  std::optional<MemoryCeiling> ceiling_;
  size_t allowance_ = 0;  // of ceiling_
  MemoryClass memory_class_ = MemoryClass::kSlack;
  resp::ReplyBuffer reply_;
  std::string records_;
  std::optional<Flush> flush_;
  size_t published_bytes_ = 0;
  bool logged_message_ = false;
  std::string error_;
  bool timed_out_ = false;
  bool too_large_ = false;
  bool out_of_memory_ = false;
  bool used_data_ = false;
  data::UndoLog::Position dependency_ = 0;  // besides what the undo log has noticed
  bool saw_uncommitted_expiry_ = false;
  bool is_import_batch_ = false;  // it is a batch of an import, and may write keys in import mode
  std::string_view imported_pattern_results_;  // of the present command of such a batch
  resp::ReplyBuffer unread_reply_ = resp::ReplyBuffer::unread();
};

}  // namespace raftkv::server
