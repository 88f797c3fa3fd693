// The two ends of a command that one node forwards to another
// (server/replica/shard/shared_changes.h). Main thread only.
#pragma once

#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "server/command/core/host.h"
#include "server/replica/shard/shared_changes.h"
#include "server/session/pending_operation.h"
#include "server/session/request_sink.h"

namespace raftkv::server {

class Replica;

// At the client's node: forwards the change once the client's login is confirmed, and is over when
// all shards have it.
class SharedChange final : public PendingOperation {
 public:
  SharedChange(Replica& replica, const ClientState& client, Args args);
  ~SharedChange() override { changes_.forget(id_); }

  bool over(Replica& replica) override;
  const std::string& outcome() const override { return error_; }
  std::string_view reply() const override { return reply_; }
  uint64_t deadline_us() const override { return retry_us_.value_or(timeout_us_); }

 private:
  void await_login(Replica& replica);
  void forward(SharedChanges::Ticket ticket);
  std::string timeout_error(const Replica& replica) const;

  SharedChanges& changes_;
  const ClientState& client_;
  const bool password_required_;
  const std::vector<std::string> args_;
  const uint64_t timeout_us_;
  uint64_t id_ = 0;                   // of the last request; 0 while the login is not confirmed
  std::optional<uint64_t> retry_us_;  // set while no attempt can take effect
  std::string reply_;
  std::string error_;
};

// At a follower: forwards a command that is_write_for_all_nodes() to the leader, once in a term.
class ForwardedWrite final : public PendingOperation {
 public:
  ForwardedWrite(Replica& replica, const ClientState& client, Args args);
  ~ForwardedWrite() override { changes_.forget(id_); }

  bool over(Replica& replica) override;
  const std::string& outcome() const override { return error_; }
  bool must_restart() const override { return must_restart_; }
  std::string_view reply() const override { return changes_.reply_to(id_)->bytes; }
  uint64_t deadline_us() const override { return timeout_us_; }

 private:
  SharedChanges& changes_;
  const uint64_t id_;
  const raft::Term term_;
  const uint64_t timeout_us_;
  bool must_restart_ = false;
  std::string error_;
};

// At the leader: executes each forwarded change in a session of its own, which checks the user
// again.
class ForwardedChanges {
 public:
  // The references must outlive this object.
  ForwardedChanges(Replica& replica, Host& host) : replica_(replica), host_(host) {}

  // Call this after each Replica::end_turn(). True if the replica needs another turn.
  bool advance();

 private:
  // Without a session this is a reservation: it keeps a place in the queue for `request.ticket`.
  struct Change final : SessionOwner {
    ~Change() override {
      if (session != nullptr) session->close();
    }
    void output_ready() override {}
    void may_resume() override { may_execute = true; }

    SharedChanges::Request request;
    RequestSink* session = nullptr;
    uint64_t arrived_us = 0;
    bool may_execute = false;
    std::optional<uint64_t> shared_version;  // after it was executed
  };

  Change* find_reservation(SharedChanges::Ticket ticket);
  bool redeem_ticket(const SharedChanges::Request& request);
  void accept(SharedChanges::Request request);
  bool advance(Change& change);

  Replica& replica_;
  Host& host_;
  std::list<Change> changes_;  // in the order of their arrival
  uint64_t issued_ticket_ = 0;
  uint64_t accepted_ticket_ = 0;
};

}  // namespace raftkv::server
