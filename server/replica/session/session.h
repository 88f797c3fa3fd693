// The replica's side of one client connection. It looks up each command, admits or refuses it,
// keeps the state of MULTI and WATCH, and puts the replies in the order of the commands. It knows
// no socket: the connection (server/net) or the simulated client owns the bytes. Loop thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/prefetch.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/command/table/client_state.h"
#include "server/command/table/command.h"
#include "server/command/table/host.h"
#include "server/command/table/session_commands.h"
#include "server/replica/batch.h"
#include "server/replica/effects/watch_table.h"
#include "server/replica/session/admin.h"
#include "server/replica/session/admission.h"
#include "server/replica/session/request_sink.h"
#include "server/replica/session/save_wait.h"
#include "server/replica/session/turn_waits.h"
#include "server/replica/write/write_gathering.h"

namespace raftkv::server {

class Replica;
struct RunBeside;

class Session final : public RequestSink, public Listener, private SessionCommands {
 public:
  // The connection owns the session until close(). `owner` must live until close() returns.
  static Session* open(Replica& replica, Host& host, SessionOwner& owner, ClientState state);

  void close() override;
  Execution execute(Args args) override;
  void protocol_error(std::string_view error) override;
  void send_off() override;
  void stop_listening() override;
  void rest() override;
  void prefetch() const override { prefetch_object(*this); }

  // Listener: a message between two replies.
  resp::Protocol listens_in() const override;
  void push(std::string_view bytes) override;
  void disconnect() override;

  // --- for the replica ----------------------------------------------------------------------

  // Writes the reply to the oldest outstanding command: append it to the buffer that begin_reply()
  // returns, then call end_reply(). Nothing else may happen to the session in between. end_reply()
  // may delete the session.
  resp::ReplyBuffer& begin_reply(const ReplyTo& origin);
  void end_reply(const ReplyTo& origin);
  // After begin_reply(), if nothing was written after all. begin_reply() will be called again for
  // the same command.
  void take_back_reply() { send_pushed(); }
  // The command had no effect, because another node must execute it, and `error` is the redirect. A
  // client of the single port can't follow redirects. True: this is such a client, and its reply is
  // complete.
  bool passes_over(const ReplyTo& origin, std::string_view error);
  // Answers the oldest outstanding command with this error. May delete the session.
  void fail(const ReplyTo& origin, std::string_view error);
  void watched_key_changed() { watch_dirty_ = true; }
  // From now on this client's scripts wait like PUBLISH while the bus is full.
  void script_has_published() { scripts_publish_ = true; }
  // Answers a command that a script of this client calls, and that needs no data.
  void answer_in_script(const CommandSpec& spec, Args args, resp::ReplyWriter& reply);
  // Whether the reason is over for which execute() returned kWait.
  bool can_resume();
  void resume();
  bool closed() const { return owner_ == nullptr; }
  // Whether its command waits for other clients, or for the end of a pause.
  bool blocked() const override {
    return wait_ == Wait::kReplicated || wait_ == Wait::kSynced || wait_ == Wait::kAdmin ||
           wait_ == Wait::kSaved || wait_ == Wait::kElement || paused();
  }
  bool watch_broken() const override { return watch_dirty_; }
  bool unblock(bool with_error) override;
  // Also after it was woken, as long as its pop can't begin.
  bool awaits_element() const override {
    return wait_ == Wait::kElement ||
           (pop_wait_ &&
            (wait_ == Wait::kDataset || wait_ == Wait::kReplica || wait_ == Wait::kMemory));
  }
  bool stands_in_line() const override { return pop_wait_.has_value(); }
  bool awaits_messages() const override { return state_.monitors || subscribed_to_any(); }
  bool may_wait_for_ever() const override {
    return wait_ == Wait::kReplicated || awaits_element() || paused();
  }
  // For a session that waits for a change of members: see AdminWait::deadline_us().
  uint64_t admin_deadline_us() const { return admin_->deadline_us(); }

  // reads_after(): later reads of this connection must see this batch. has_postponed(): a read of
  // this connection waits until a deadline is settled, and its later reads wait for that one.
  BatchNumber reads_after() const { return reads_after_; }
  void set_reads_after(BatchNumber number) { reads_after_ = number; }
  WriteGathering::Wrote& wrote() { return wrote_; }
  void count_postponed(int change) { postponed_reads_ += change; }
  bool has_postponed() const { return postponed_reads_ > 0; }
  // A read of this connection has used up the time that a turn has for reads. Until all its
  // commands are answered, its reads come after those of other connections.
  void took_long() { slow_ = true; }
  bool slow() const { return slow_; }
  void set_last_write_index(uint64_t index) { last_write_index_ = index; }
  // The oldest outstanding command has no effect, or its client can't know whether it has. If it is
  // an EXEC, undoes what it has changed of the connection (SELECT, HELLO ...).
  void give_up_oldest();

 private:
  using Wait = WaitReason;

  // What the session has just asked the replica for, on behalf of a blocking pop.
  enum class PopStep : uint8_t {
    kNone,
    kRead,    // a confirmation that there is nothing to pop
    kPopped,  // to pop an element
  };

  struct Queued {
    const CommandSpec* spec = nullptr;
    size_t offset = 0;
  };

  Session(Replica& replica, Host& host, SessionOwner& owner, ClientState state);
  ~Session() override = default;

  // session.cc: one command
  void begin_command(const CommandSpec* spec);
  ReplyTo take_origin();
  bool tracks_next() const;
  void forget_caching(const CommandSpec* spec);
  struct ReadSize {
    bool long_reply = false;
    bool short_work = false;  // it is known that the read would run in the loop now
  };
  ReadSize measure_read(const CommandSpec& spec, Args args) const;
  Execution refuse(std::string_view error, const CommandSpec* spec);
  bool must_leave() const;
  Execution leave();
  Execution run_local(const CommandSpec& spec, Args args);
  void apply_reset();
  void run_local_into(const CommandSpec& spec, Args args, resp::ReplyBuffer& out);
  void note_time(const CommandSpec& spec, Args args, uint64_t ns);
  Execution run_data(const Verdict& verdict, Args args);
  Execution run_here(const CommandSpec& spec, Args args);
  Execution wait_for(Wait reason);
  Wait pause_for(const CommandSpec& spec, Args args) const;
  Execution answer_unblocked(const CommandSpec& spec);
  Execution run(const Verdict& verdict, Args args);
  Execution run_shown(const Verdict& verdict, Args args);
  void show_to_monitors(const CommandSpec& spec, Args args);
  void show_transaction(const CommandSpec& exec, Args exec_args, bool runs);
  bool paused() const { return wait_ == Wait::kPause || wait_ == Wait::kWritePause; }
  void end_wait();
  // Like end_wait(), for a session that was already taken off the list on which it waited.
  void forget_wait();
  bool must_wait_for_memory(const Verdict& verdict);
  void notify_output();
  void send_pushed();
  // Answers the current command. Calls write(buffer), which must append the reply to the buffer.
  template <typename Write>
  void answer_with(Write write);
  void answer(std::string_view reply);
  void answer_error(std::string_view error);
  // Answers a command that was admitted and has failed.
  Execution fail(const CommandSpec& spec, std::string_view error);

  // transaction.cc: the commands of the session itself
  Execution multi(const CommandSpec& spec, Args args) override;
  Execution exec(const CommandSpec& spec, Args args) override;
  Execution discard(const CommandSpec& spec, Args args) override;
  Execution watch(const CommandSpec& spec, Args args) override;
  Execution unwatch(const CommandSpec& spec, Args args) override;
  void unwatch_in_exec(Args args, resp::ReplyWriter& reply) override;
  Execution wait(const CommandSpec& spec, Args args) override;
  void wait_in_exec(Args args, resp::ReplyWriter& reply) override;
  Execution save(const CommandSpec& spec, Args args) override;
  Execution publish(const CommandSpec& spec, Args args) override;
  Execution debug(const CommandSpec& spec, Args args) override;  // debug.cc
  void debug_in_exec(Args args, resp::ReplyWriter& reply) override;
  // blocking_pop.cc
  Execution pop(const CommandSpec& spec, Args args) override;
  // A key of a pop, for this client. kReserved: all elements are for clients that came earlier.
  // kClaimed: the same, but their pops come first in the log, so this one can take only what they
  // leave.
  enum class Source : uint8_t { kReady, kEmpty, kReserved, kClaimed, kIgnored };
  Source look_at_source(const CommandSpec& spec, std::string_view key) const;
  bool has_source(const CommandSpec& spec, Args args, Source wanted) const;
  Execution propose_pop(const CommandSpec& spec, Args args);
  Execution make_sure(const CommandSpec& spec, Args args);
  bool is_sure() const;
  ReplyTo begin_pop_step(const CommandSpec& spec, PopStep step);
  Execution answer_pop(const CommandSpec& spec);
  Execution fail_pop(const CommandSpec& spec);
  Execution wait_for_dataset(const CommandSpec& spec);
  bool found_nothing() const;
  void begin_element_wait(uint64_t timeout_us);
  Execution wait_for_element(const CommandSpec& spec, std::vector<PlacedKey> names);
  // blocking_read.cc
  Execution read_stream(const CommandSpec& spec, Args args) override;
  Execution try_stream(const CommandSpec& spec, Args args);
  void fix_stream_ids();
  Execution answer_stream(const CommandSpec& spec, Args args);
  void publish_in_exec(Args args, resp::ReplyWriter& reply) override;
  void shard_publish_in_exec(Args args, resp::ReplyWriter& reply) override;
  Execution add_member(const CommandSpec& spec, Args args) override;
  Execution remove_member(const CommandSpec& spec, Args args) override;
  Execution promote_member(const CommandSpec& spec, Args args) override;
  Execution update_member(const CommandSpec& spec, Args args) override;
  Execution transfer_leadership(const CommandSpec& spec, Args args) override;
  Execution reset_clock(const CommandSpec& spec, Args args) override;

  Execution run_own(const CommandSpec& spec, Args args);
  void begin_own(const CommandSpec& spec);
  Execution queue(const Verdict& verdict, Args args);
  void end_multi();
  Execution refuse_exec(std::string_view error, const CommandSpec& spec, Args args);
  std::unique_ptr<TransactionPlan> plan_queued(std::string& arguments);
  bool save_connection();
  void exec_here();
  Execution answer_lent(RunBeside& run);
  Growth queued_growth() const;
  void exec_replicated(const Growth& growth);
  void run_local_step(const CommandSpec& spec, Args args, resp::ReplyBuffer& reply);
  void add_watches(Args keys);
  bool watches_settled() const;
  bool watches_changed() const;
  bool watches_touched() const;
  void unwatch();
  Execution administer(const CommandSpec& spec, Args args, BeginAdmin begin);

  Replica& replica_;
  Admission admission_;
  Host& host_;
  SessionOwner* owner_;  // null once closed

  // Replies of commands that need no data, and that came while earlier commands were outstanding.
  // Each is sent after `after` commands are complete.
  struct Held {
    uint64_t after = 0;
    resp::ReplyBuffer reply;
  };
  std::deque<Held> held_;
  size_t held_bytes_ = 0;
  uint64_t issued_ = 0;
  uint64_t completed_ = 0;
  WriteGathering::Wrote wrote_ = 0;

  // For a client of the single port that must connect again because leadership was lost. It has
  // errors for commands that get no reply, and the replies after them. They are sent only if a
  // later command gets a reply, because clients match replies to commands by their order.
  resp::ReplyBuffer unanswered_;

  // True while a reply is being written to the output. Messages that come meanwhile are sent after
  // it.
  bool replying_ = false;
  std::string pushed_;
  size_t message_bytes_ = 0;  // in output_ and pushed_, without the replies

  bool scripts_publish_ = false;
  bool tracked_ = false;         // the client may cache what the current command reads
  bool silent_ = false;          // CLIENT REPLY: the current command gets no reply
  resp::ReplyBuffer discarded_;  // takes replies that nobody reads

  Wait wait_ = Wait::kNone;
  // A command that waits for something that it has begun itself. It was admitted already, so it is
  // not judged again.
  const CommandSpec* begun_ = nullptr;
  bool waited_for_memory_ = false;  // the next command has waited for kMemory
  bool ends_with_error_ = false;    // CLIENT UNBLOCK: its wait ends with an error
  bool shown_ = false;              // the next command was shown to MONITOR
  BatchNumber reads_after_ = 0;
  int postponed_reads_ = 0;
  bool slow_ = false;
  uint64_t last_write_index_ = 0;

  // MULTI: the commands as a payload, and where each begins.
  bool in_multi_ = false;
  bool multi_failed_ = false;
  std::string queued_bytes_;
  std::vector<Queued> queued_;
  Needs queued_needs_ = 0;                        // of all queued commands together
  uint16_t queued_slot_ = 0;                      // of the first key in the queued commands
  std::vector<Publication> queued_publications_;  // by the EXEC that is being executed
  // An EXEC that is under way, and whose local commands may have changed the connection: its number
  // as issued_ counts them, and the state before it. If it is stopped or refused, these changes are
  // undone. So later commands wait until it is answered.
  uint64_t undo_command_ = 0;
  std::unique_ptr<ClientState> before_exec_;  // null again when the EXEC is answered

  // WATCH
  std::vector<const WatchTable::Watched*> watched_;
  bool watch_dirty_ = false;
  uint64_t watch_term_ = 0;
  BatchNumber watch_after_ = 0;
  int waits_for_scripts_ = 0;  // how often the next EXEC has waited

  // The next command, if it is a long read or transaction that does not involve the leader, and
  // runs in another thread.
  std::shared_ptr<RunBeside> run_beside_;

  std::unique_ptr<AdminWait> admin_;  // the change or transfer that this client waits for

  std::optional<SaveWait> save_;

  // A blocking pop: since when the client waits, what was asked of the replica, and the reply.
  struct PopWait {
    uint64_t order = 0;
    uint64_t deadline_us = 0;
    bool sure = false;               // it is confirmed that there was nothing when it began
    std::vector<std::string> words;  // of XREAD: its arguments with IDs in place of "$"
    bool ids_fixed = false;          // of XREAD: false while `words` still have "$"
    raft::Index applied = 0;         // of XREAD: the applied index when its last try began
    std::string refusal{};           // the error with which the node refuses this command now
  };
  std::optional<PopWait> pop_wait_;
  uint64_t claim_ = 0;  // KeyWaits::claim(), while the first try of a pop is under way
  PopStep pop_step_ = PopStep::kNone;
  resp::ReplyBuffer popped_;

  uint64_t slept_since_us_ = 0;  // when DEBUG SLEEP began

  // WAIT
  size_t wait_replicas_ = 0;
  uint64_t wait_deadline_us_ = 0;  // 0: not waiting, UINT64_MAX: for ever
};

template <typename Write>
void Session::answer_with(Write write) {
  if (silent_) {
    write(discarded_);
    discarded_.clear();
    return;
  }
  if (issued_ == completed_) {
    notify_output();
    replying_ = true;
    write(output_);
    send_pushed();
    return;
  }
  if (held_.empty() || held_.back().after != issued_) held_.push_back({issued_, {}});
  resp::ReplyBuffer& reply = held_.back().reply;
  held_bytes_ -= reply.size();
  write(reply);
  held_bytes_ += reply.size();
}

inline Asker asker_of(const ReplyTo& origin) {
  return {.client = &origin.session->state(), .keeper = origin.tracked ? &origin : nullptr};
}

}  // namespace raftkv::server
