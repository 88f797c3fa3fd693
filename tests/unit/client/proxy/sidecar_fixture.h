// One connection of a proxy, whose link to a real replica the test can cut.
#pragma once

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/proxy/core/proxied_connection.h"
#include "tests/support/byte_session.h"
#include "tests/unit/server/session/leader_fixture.h"

namespace raftkv::test {

namespace sidecar = resp::sidecar;

class Sidecar : public LeaderFixture {
 protected:
  explicit Sidecar(const server::ReplicaOptions& options = {}) : LeaderFixture(options) {
    bind_session();
    follow_leader();
    renewed_term = context.route.term;
    reconnect();
  }

  std::string renew(const std::string& acknowledgements = "") {
    return client.call(fmt::format("RAFT.PROXY RENEW {} {} {}", context.secret,
                                   context.route.session, acknowledgements));
  }
  // As a proxy does when it has resumed its subscribers on a new leader.
  void announce_resumption() {
    direct_replies(fmt::format("RAFT.PROXY RENEW {} {}", context.secret, context.route.session));
  }
  void bind_session() {
    context.route.session = std::stoull(open_session());
    EXPECT_EQ(renew(), ":1\r\n");
  }
  void follow_leader() {
    context.route.term = context.route.epoch = node.replica().consensus().term();
    context.route.reachable = true;
  }
  void change_leader() {
    depose();
    node.wake_followers();
    node.become_leader();
    pass_ms(100);
    follow_leader();
  }
  void reconnect() {
    link.reset();
    old_links.clear();
    connection.emplace(context, ++id);
  }
  std::unique_ptr<ByteSession> open_server_session() {
    return std::make_unique<ByteSession>([this](server::SessionOwner& owner) {
      server::ClientState state;
      state.id = ++links;
      return server::Session::open(node.replica(), node.host(), owner, state);
    });
  }

  // The leader does not notice, and gets the link's remaining input after the next reply.
  void cut() {
    old_links.emplace_back(std::move(link), connection->to_leader.view());
    connection->drop_link();
  }
  // The bytes that pass before the next cut.
  std::string_view passing(std::string_view bytes) {
    if (cuts.empty()) return bytes;
    bytes = bytes.substr(0, cuts.front());
    cuts.front() -= bytes.size();
    return bytes;
  }
  bool step() {
    connection->advance();
    if (renewed_term != context.route.term && !connection->awaits_resumption()) {
      renewed_term = context.route.term;
      announce_resumption();
    }
    if (!connection->has_link()) {
      link.reset();
      context.now_ms += 100;
      if (!connection->wants_link()) return false;
      connection->open_link();
      link = open_server_session();
      link->allowance = memory_allowance;
    }
    const std::string requests(passing(connection->to_leader.view()));
    connection->to_leader.consume(requests.size());
    link->receive(requests);
    node.settle();
    const bool reads = !obeys_back_pressure || connection->reads_leader();
    const std::string replies(reads ? passing(link->take_output()) : "");
    connection->from_leader.append(replies);
    connection->advance();
    if (replies.ends_with(sidecar::encode_frame(sidecar::FrameKind::kAttached))) {
      for (auto& [old_link, rest] : old_links) old_link->receive(std::exchange(rest, ""));
    }
    if (!cuts.empty() && cuts.front() == 0) {
      cuts.pop_front();
      cut();
      if (cuts_change_leader) change_leader();
      return true;
    }
    if (link->finished()) connection->drop_link();
    return !requests.empty() || !replies.empty() || link->can_resume() || !connection->has_link();
  }
  // Sends inline commands, and returns what the client receives until nothing more happens.
  std::string call(const std::string& commands = "") {
    connection->from_client.append(commands + "\n");
    while (step()) {
    }
    std::string received(connection->to_client.view());
    connection->to_client.clear();
    return received;
  }
  // The leader executes the commands, and the link fails before any reply arrives.
  void lose_replies_to(const std::string& commands) {
    if (!connection->has_link()) call("PING");
    connection->from_client.append(commands + "\n");
    connection->advance();
    link->receive(connection->to_leader.view());
    connection->to_leader.clear();
    node.settle();
    cut();
  }
  std::string wait_without_leader(const std::string& commands) {
    context.route.reachable = false;
    std::string received = call(commands);
    const uint64_t since_ms = context.now_ms;
    while (received.empty() && context.now_ms < since_ms + 2 * kTimeoutMs) received = call();
    EXPECT_NEAR(context.now_ms - since_ms, kTimeoutMs, 200);
    context.route.reachable = true;
    return received;
  }
  const server::OnceTable& table() { return node.replica().state().once(); }

  // False if the conversation has ended before the last cut.
  bool converse(const std::string& commands, const std::string& expected, std::deque<size_t> at) {
    client.call("FLUSHALL");
    reconnect();
    cuts = at;
    EXPECT_EQ(call(commands), expected) << testing::PrintToString(at);
    return std::exchange(cuts, {}).empty() && !HasFailure();
  }
  std::string direct_replies(const std::string& commands) {
    const auto direct = open_server_session();
    direct->receive(commands + "\n");
    for (node.settle(); direct->can_resume(); node.settle()) direct->receive();
    return direct->take_output();
  }

  static constexpr uint64_t kTimeoutMs = 5000;
  client::proxy::ProxyContext context{.secret = std::string(sidecar::kSecretBytes, 's'),
                                      .outcome_timeout_ms = kTimeoutMs};
  std::optional<client::proxy::ProxiedConnection> connection;
  std::unique_ptr<ByteSession> link;
  std::vector<std::pair<std::unique_ptr<ByteSession>, std::string>> old_links;
  std::deque<size_t> cuts;  // bytes in both directions until each further cut
  bool cuts_change_leader = false;
  bool obeys_back_pressure = false;
  size_t memory_allowance = SIZE_MAX;  // of new links
  uint64_t renewed_term = 0;
  uint64_t id = 0;
  uint64_t links = 0;
};

}  // namespace raftkv::test
