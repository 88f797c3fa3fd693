#include "client/shards/grants.h"

#include <fmt/format.h>

#include <string>
#include <thread>

namespace raftkv::client {
namespace {

// An offer may be lost, and a new leader has none, so they are sent again before each attempt.
Result<> ask_grantor(const char* subcommand, const std::string& proposed, ShardAdmins candidates,
                     ShardAdmin& grantor) {
  const Clock::time_point begun = Clock::now();
  for (Deadline offers_due = begun + grantor.timeout();;) {
    const auto reply = grantor.client().command({"RAFT.SHARD", subcommand, proposed}, Retry::kSafe);
    if (reply) return {};
    const std::string& error = reply.error().text;
    const auto waited = Clock::now() - begun;
    const bool awaits_silence = error.starts_with("INUSE ") && waited < kSilenceWait;
    if (awaits_silence) offers_due = Clock::now() + grantor.timeout();
    const bool awaits_offer = error.starts_with("NOOFFER ") && Clock::now() < offers_due;
    if (!awaits_silence && !awaits_offer) {
      const bool has_code = reply.error().code == ErrorCode::kErrorReply;
      return grantor.error("rejected the request: " +
                           (has_code ? error.substr(error.find(' ') + 1) : error));
    }
    for (ShardAdmin* candidate : candidates) {
      RAFTKV_TRY(
          candidate->call({"RAFT.SHARD", "OFFER", std::to_string(candidate->number()), proposed}));
    }
    // Polls: a shard has no command that waits for an offer or for silence.
    std::this_thread::sleep_for(std::chrono::milliseconds(awaits_offer ? 20 : 200));
  }
}

Result<> check_link(ShardAdmin& one, ShardAdmin& other) {
  Topology pair{.cluster_id = random_id(16),
                .shards = {{1, one.report().self}, {2, other.report().self}}};
  pair.slots.assign(SlotSet::all(), {.shard = 1});
  for (const Deadline deadline = Clock::now() + one.timeout();;) {
    const ShardAdmin* unreached = nullptr;
    for (ShardAdmin* end : {&one, &other}) {
      const auto reply = end->client().command(
          {"RAFT.SHARD", "OFFER", end == &one ? "1" : "2", pair.encode(), "PROBE"}, Retry::kSafe);
      if (reply) continue;
      const std::string& error = reply.error().text;
      if (!error.starts_with("NOLINK ")) {
        RAFTKV_TRY(end->refresh());  // now from the leader, which has just replied
        if (end->report().supported_version == 0) return {};
        return end->error("could not test its links: " + error);
      }
      unreached = end;
    }
    if (unreached == nullptr) return {};
    if (Clock::now() >= deadline) {
      return unreached->error(
          fmt::format("receives no messages from shard {}. All nodes must have the same cluster "
                      "secret and be able to reach each other's peer ports",
                      (unreached == &one ? other : one).number()));
    }
    // Polls: a probe may be lost, so it is sent again.
    std::this_thread::sleep_for(kShardPollInterval);
  }
}

}  // namespace

Result<> check_links(ShardAdmins these, ShardAdmins those) {
  for (ShardAdmin* one : these) {
    for (ShardAdmin* other : those) {
      if (one != other) RAFTKV_TRY(check_link(*one, *other));
    }
  }
  return {};
}

Result<> verify_grants(const Topology& proposed, ShardAdmins candidates, ShardAdmins grantors) {
  for (ShardAdmin* grantor : grantors)
    RAFTKV_TRY(ask_grantor("VERIFY", proposed.encode(), candidates, *grantor));
  return {};
}

Result<> commit_grants(const Topology& proposed, ShardAdmins candidates, ShardAdmins grantors) {
  for (ShardAdmin* grantor : grantors) {
    RAFTKV_TRY(ask_grantor("GRANT", proposed.encode(), candidates, *grantor));
    RAFTKV_TRY(grantor->refresh());
  }
  return {};
}

}  // namespace raftkv::client
