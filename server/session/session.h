// The replica's side of one client connection. It looks up each command, admits or refuses it, and
// executes it as soon as it may run. It knows no socket: the connection (server/net) or the
// simulated client owns the bytes. Loop thread only.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/prefetch.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/command/table/client_state.h"
#include "server/command/table/command.h"
#include "server/command/table/host.h"
#include "server/command/table/session_commands.h"
#include "server/replica/execute/item.h"
#include "server/replica/observers/turn_waits.h"
#include "server/replica/observers/watch_table.h"
#include "server/session/admin.h"
#include "server/session/admission.h"
#include "server/session/blocked_command.h"
#include "server/session/migration.h"
#include "server/session/multi_state.h"
#include "server/session/reply_queue.h"
#include "server/session/request_sink.h"
#include "server/session/save_wait.h"

namespace raftkv::server {

class Replica;

class Session final : public RequestSink, public Listener, private Waiter, private SessionCommands {
 public:
  // The connection owns the session until close(). `owner` must live until close() returns.
  static Session* open(Replica& replica, Host& host, SessionOwner& owner, ClientState state);

  // RequestSink
  void close() override;
  Execution execute(Args args) override;
  void protocol_error(std::string_view error) override;
  void send_off() override;
  void stop_listening() override;
  void stop_blocking() override { blocked_.reset(); }
  void rest() override;
  void prefetch() const override { prefetch_object(*this); }
  void prefetch_keys(Args keys) const override;
  size_t buffer_bytes() const override;
  size_t held_bytes() const override { return replies_.held_bytes(); }
  bool awaits_element() const override { return blocked_ != nullptr && blocked_->waiting(); }
  bool awaits_messages() const override {
    return state_.monitors || state_.is_replica || subscribed_to_any();
  }
  bool may_wait_for_ever() const override {
    return wait_ == Wait::kReplicated || awaits_element() || paused() || migration_ != nullptr;
  }

  // Listener
  resp::Protocol listens_in() const override;
  void push(std::string_view bytes) override;
  void disconnect() override;
  bool blocked() const override {
    return wait_ == Wait::kReplicated || wait_ == Wait::kSynced || wait_ == Wait::kAdmin ||
           wait_ == Wait::kSaved || awaits_element() || paused();
  }
  bool watch_broken() const override { return watches_.broken(); }
  bool unblock(bool with_error) override;

 private:
  using Wait = WaitReason;

  Session(Replica& replica, Host& host, SessionOwner& owner, ClientState state);
  ~Session() override = default;

  // session.cc: the steps of a command
  Execution reject(const Verdict& verdict, Args args);
  Execution set_shared(const CommandSpec& spec, Args args, Args setting);
  Execution continue_command(Args args);
  Execution run(const Verdict& verdict, Args args);
  Execution run_shown(const Verdict& verdict, Args args);
  Execution run_own(const CommandSpec& spec, Args args);
  Execution run_local(const CommandSpec& spec, Args args);
  void run_local_into(const CommandSpec& spec, Args args, resp::ReplyBuffer& out);
  void begin_command(const CommandSpec* spec);
  void begin_own(const CommandSpec& spec);
  bool tracks_next() const;
  void forget_caching(const CommandSpec* spec);
  void apply_reset();
  void note_time(const CommandSpec& spec, Args args, uint64_t ns);
  void show_to_monitors(const CommandSpec& spec, Args args);
  Execution refuse(std::string_view error, const CommandSpec* spec);
  Execution fail(const CommandSpec& spec, std::string_view error);
  Execution answer_ok();
  bool must_leave() const;
  Execution leave();

  // denials.cc
  Execution deny(const Verdict& verdict, Args args);
  bool may_log_in_soon(const CommandSpec& spec, Args args);
  bool may_lack_users();

  // waits.cc
  Execution wait_for(Wait reason);
  Wait pause_for(const CommandSpec& spec, Args args) const;
  bool paused() const { return wait_ == Wait::kPause || wait_ == Wait::kWritePause; }
  void end_wait();
  void on_answered();
  bool can_resume() override;
  void resume() override;
  uint64_t deadline_us() const override;

  // data_commands.cc
  std::expected<View, Wait> view_for(Route route, bool writes) const;
  Execution run_data(const Verdict& verdict, Args args);
  std::optional<View> view_after_barrier();
  Execution run_after_barrier(const CommandSpec& spec, Args args);
  Execution run_script(const CommandSpec& spec, Args args);
  Execution run_scripts(std::function<void(Item&)> run, Executor::Answer answer);
  void run_in_item(Item& item, const CommandSpec& spec, Args args, bool tracked);
  void answer_data(Item& item, const Outcome& outcome, const CommandSpec& spec, Args args);

  // transaction.cc
  Execution multi(const CommandSpec& spec, Args args) override;
  Execution exec(const CommandSpec& spec, Args args) override;
  Execution discard(const CommandSpec& spec, Args args) override;
  Execution watch(const CommandSpec& spec, Args args) override;
  Execution unwatch(const CommandSpec& spec, Args args) override;
  void unwatch_in_exec(Args args, resp::ReplyWriter& reply) override;
  Execution queue(const Verdict& verdict, Args args);
  Execution refuse_exec(std::string_view error, const CommandSpec& spec, Args args);
  Execution fail_exec(std::string_view error, const CommandSpec& spec, Args args);
  void run_transaction(Item& item);
  void run_step(Item& item, const CommandSpec& spec, Args args);
  void answer_transaction(Item& item, const Outcome& outcome, const CommandSpec& spec);
  void end_transaction();
  void clear_watches();

  // session_commands.cc
  Execution wait(const CommandSpec& spec, Args args) override;
  void wait_in_exec(Args args, resp::ReplyWriter& reply) override;
  Execution save(const CommandSpec& spec, Args args) override;
  Execution sync(const CommandSpec& spec, Args args) override;
  Execution migrate(const CommandSpec& spec, Args args) override;
  Execution publish(const CommandSpec& spec, Args args) override;
  Execution add_member(const CommandSpec& spec, Args args) override;
  Execution remove_member(const CommandSpec& spec, Args args) override;
  Execution promote_member(const CommandSpec& spec, Args args) override;
  Execution update_member(const CommandSpec& spec, Args args) override;
  Execution transfer_leadership(const CommandSpec& spec, Args args) override;
  Execution reset_clock(const CommandSpec& spec, Args args) override;
  Execution finish_upgrade(const CommandSpec& spec, Args args) override;
  Execution administer(const CommandSpec& spec, Args args, BeginAdmin begin);

  // debug.cc
  Execution debug(const CommandSpec& spec, Args args) override;
  void debug_in_exec(Args args, resp::ReplyWriter& reply) override;

  Replica& replica_;
  // The connection's share, until close(). A paused script has another.
  std::shared_ptr<Session> self_;
  Admission admission_;
  Requester requester_;
  ReplyQueue replies_;
  MultiState multi_;
  Watches watches_;
  std::unique_ptr<ClientState> before_exec_;  // while a transaction runs that may change state_

  // Of the current command.
  bool tracked_ = false;  // the client may cache what it reads
  bool shown_ = false;    // to MONITOR
  Wait wait_ = Wait::kNone;
  // It waits for something that it has begun itself, so it is not admitted again.
  const CommandSpec* begun_ = nullptr;
  // It is blocked, or its script is paused. Then it is answered outside of execute().
  enum class Deferred : uint8_t { kNo, kRunning, kAnswered };
  Deferred deferred_ = Deferred::kNo;
  std::unique_ptr<BlockedCommand> blocked_;
  std::string script_call_;  // its arguments, if it runs a script
  PayloadReader script_args_{""};
  std::unique_ptr<AdminWait> admin_;
  std::optional<SaveWait> save_;
  std::unique_ptr<Migration> migration_;
  ReplicaLink* link_ = nullptr;  // after SYNC or PSYNC
  uint64_t slept_since_us_ = 0;  // DEBUG SLEEP

  // A round of ReadIndex that a follower has requested. It also counts for the later commands that
  // had arrived by then, so a pipeline needs only one.
  struct ReadTicket {
    ReadRound round = 0;
    uint64_t input_bytes = 0;  // ClientState::total_input_bytes at the request
    uint64_t command = 0;      // ClientState::commands at the request
    data::TimeMs now = 0;      // the log's clock at the request
    uint64_t deadline_us = 0;
    uint64_t unsettled_at_us = 0;  // the read must wait until the log's time is later than this
  };
  std::optional<ReadTicket> ticket_;
  bool ticket_is_ready() const;

  // WAIT
  struct ReplicaWait {
    size_t replicas = 0;
    uint64_t deadline_us = 0;  // 0: not waiting, UINT64_MAX: for ever
    bool unblocked_with_error = false;
  };
  ReplicaWait replica_wait_;
};

}  // namespace raftkv::server
