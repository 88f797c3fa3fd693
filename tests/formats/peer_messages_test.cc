// Every message between nodes has the bytes of its first release, and those bytes are accepted.
// The samples give each field a different value, so that reordered fields are detected.
#include <gtest/gtest.h>
#include <openssl/hmac.h>

#include <ranges>

#include "base/wire.h"
#include "raft/codec.h"
#include "server/cluster/join_request.h"
#include "server/health/node_report.h"
#include "server/peer/handshake.h"
#include "server/peer/snapshot/snapshot_frames.h"
#include "server/process/user_watch.h"
#include "server/replica/format/summary_codec.h"
#include "server/replica/shard/revert_check.h"
#include "server/sentinel/sentinel_message.h"
#include "server/standalone/proxy_link.h"
#include "tests/formats/samples.h"
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

using namespace server;  // NOLINT(google-build-using-namespace)

TEST(PeerMessages, TheProtocolOfTheFirstReleaseIsStillSpoken) {
  expect_frozen("lowest peer protocol", std::to_string(kPeerProtocolLowest));
}

TEST(PeerMessages, Frames) {
  using enum FrameType;
  std::string frames;
  for (const FrameType type : {kHello, kWelcome, kRefusal, kRaft, kPing, kPong, kOffer, kAccept,
                               kChunk, kAck, kResult, kChallenge, kProof, kClients, kShard})
    append_frame(frames, type, "8 bytes.");
  expect_frozen("frames", frames);
}

TEST(PeerMessages, Raft) {
  using Body = decltype(raft::Message::body);
  const std::map<std::string, Body> bodies = {
      {"pre-vote request", raft::VoteRequest{true, false, 11, 12}},
      {"vote request", raft::VoteRequest{false, true, 11, 12}},
      {"pre-vote reply", raft::VoteReply{true, false}},
      {"vote reply", raft::VoteReply{false, true}},
      {"append", raft::Append{300, 3, 299, sample_entries()}},
      {"append reply", raft::AppendReply{.accepted = true, .match = 11}},
      {"append refusal", raft::AppendReply{false, 0, 13, 12, 2}},
      {"heartbeat", raft::Heartbeat{11, 12, 13}},
      {"heartbeat reply", raft::HeartbeatReply{11, 12, 13}},
      {"timeout now", raft::TimeoutNow{}},
      {"read request", raft::ReadRequest{11}},
      {"read reply", raft::ReadReply{11, 12, false}},
      {"read refusal", raft::ReadReply{11, 0, true}},
      {"side message", raft::SideMessage{"bytes"}}};
  std::set<size_t> kinds;
  for (const auto& [name, body] : bodies) {
    expect_frozen(
        "raft " + name, raft::Message{1, 2, 3, kSampleTimeUs, body},
        appending([](const auto& message, auto& out) { raft::encode_message(message, out); }),
        raft::decode_message);
    kinds.insert(body.index());
  }
  EXPECT_EQ(kinds.size(), std::variant_size_v<Body>) << "release 1.0.0 rejects unknown messages";
}

Hello sample_hello(Purpose purpose = Purpose::kMessages) {
  return {.node_id = 1,
          .lowest_version = 2,
          .highest_version = 3,
          .incarnation = 4,
          .target_id = 5,
          .shard_id = kSampleShardId,
          .purpose = purpose,
          .claim = MembershipClaim{6, true, "mark"},
          .client_host = "client",
          .client_port = 7001,
          .peer_host = "peer",
          .peer_port = 17001,
          .nonce = std::string(kNonceBytes, 'n'),
          .run = 7,
          .founders = {{1, 8}, {5, 9}},
          .list_digest = 10,
          .import_digest = "import",
          .listed_address = "a:1@a:2",
          .target_address = "b:1@b:2",
          .join_request = "request",
          .cluster_name = "shop"};
}

TEST(PeerMessages, Hellos) {
  using enum Purpose;
  for (const auto& [name, purpose] : {std::pair("messages", kMessages),
                                      {"a snapshot", kSnapshot},
                                      {"clients", kClient},
                                      {"a join request", kJoinRequest},
                                      {"a shard", kShard}}) {
    expect_frozen(fmt::format("hello for {}", name), sample_hello(purpose), appending(encode_hello),
                  decode_hello);
  }
}

// Nonces are random, so the test computes the proofs as release 1.0.0 does.
TEST(PeerMessages, Handshake) {
  const std::string secret(32, 's');
  const std::string hello = appending(encode_hello)(sample_hello());
  IncomingHandshake acceptor({secret}, "channel");
  const std::string nonce = acceptor.challenge(hello);
  const auto proof = [&](const std::string& label, std::optional<std::string> payload) {
    std::vector<std::string> parts = {label, "channel", hello, nonce};
    if (payload) parts.push_back(*payload);
    std::string input;
    for (const std::string& part : parts) {
      put_fixed<uint64_t>(input, part.size());
      input += part;
    }
    unsigned char mac[32];
    HMAC(EVP_sha256(), secret.data(), 32, reinterpret_cast<const unsigned char*>(input.data()),
         input.size(), mac, nullptr);
    return std::string(std::begin(mac), std::end(mac));
  };
  ASSERT_TRUE(acceptor.check(proof("dialler", std::nullopt)));
  EXPECT_EQ(acceptor.welcome(sample_hello()), proof("welcome", hello) + hello);

  using enum PeerError::Code;
  std::string reasons;
  for (const PeerError::Code code :
       {kRefused, kNoCommonSecret, kLostData, kOtherNode, kDuplicate, kSecondProcess, kProbing}) {
    const std::string refusal = acceptor.refusal({code, 2, "text", "advice"});
    const std::string reason = refusal.substr(32);
    EXPECT_EQ(refusal, proof("refusal", reason) + reason);
    reasons += reason;
  }
  expect_frozen("refusals", reasons);
}

TEST(PeerMessages, JoinRequests) {
  const NodeDescription node{"name",   sample_member(),      2,   kSampleShardId, 3,
                             "import", std::string(40, 'c'), true};
  expect_frozen("join request", node, encode_join_request, decode_join_request);
  using enum JoinReply::Verdict;
  for (const auto& [name, verdict] : {std::pair("empty", kEmpty),
                                      {"no leader", kNoLeader},
                                      {"ask the leader", kAskLeader},
                                      {"founder", kFounder},
                                      {"wait", kWait},
                                      {"member", kMember},
                                      {"removed", kRemoved},
                                      {"other cluster", kOtherCluster}}) {
    JoinReply reply{node, verdict, "text", 4, {{5, 6, encode_member_context(node.member)}}};
    if (verdict == kEmpty) reply.from.shard_id.clear();
    expect_frozen(fmt::format("join reply: {}", name), reply, encode_join_reply, decode_join_reply);
  }
}

TEST(PeerMessages, SnapshotTransfer) {
  expect_frozen("snapshot offer", SnapshotOffer{1, 2, "meta"}, appending(encode_offer),
                decode_offer);
  expect_frozen("snapshot accept", SnapshotAccept{1, 300, 200}, appending(encode_accept),
                decode_accept);
  const auto chunk = [](const SnapshotChunk& piece, std::string& out) {
    encode_chunk(piece.offset, piece.bytes, out);
  };
  expect_frozen("snapshot chunk", SnapshotChunk{1, "bytes"}, appending(chunk), decode_chunk);
  expect_frozen("snapshot ack", uint64_t{1}, appending(encode_ack), decode_ack);
  expect_frozen("snapshot installed", SnapshotResult(1), appending(encode_result), decode_result);
  expect_frozen("snapshot failed", appending(encode_result)(std::unexpected("why")));
}

// The records that carry the clients' bytes are frozen in multiplexer_test.cc.
TEST(PeerMessages, ProxiedClients) {
  expect_frozen("client source",
                ClientSource{"a:1", "b:2", true, false, "app", ClientChannel::kPlain},
                encode_client_source, decode_client_source);
  expect_frozen("client source that wants a login report",
                ClientSource{"a:1", "b:2", true, false, "app", ClientChannel::kPlain, true},
                encode_client_source, decode_client_source, 3);
  expect_frozen("stopping", std::string(1, static_cast<char>(SideMessageType::kStopping)), 3);
}

ShardSummary sample_summary() {
  return {Severity::kWarning,
          "problem",
          1,
          2,
          3,
          4,
          5,
          6,
          7,
          true,
          8,
          9,
          {"location"},
          {{2, NodeHealth::kLoading}, {3, NodeHealth::kFailed}}};
}

TEST(PeerMessages, NodeReports) {
  NodeReport report{.release = "release",
                    .http = "a:8001",
                    .uptime_s = 1,
                    .applied = 2,
                    .commit = 3,
                    .free_bytes = 4,
                    .memory_bytes = 5,
                    .loading = true,
                    .disk_full = false,
                    .commands = 6,
                    .median_us = 7,
                    .p99_us = 8,
                    .sync_p99_us = 9,
                    .followers = {{10, 11}},
                    .wall_us = 12,
                    .sync_minute_p99_us = 13,
                    .memory_max_bytes = 14,
                    .resident_bytes = 15,
                    .usable_bytes = 16,
                    .clients = 17,
                    .log_bytes = 18,
                    .snapshot_log_bytes = 19,
                    .differed_s = 20,
                    .open_to_network = true,
                    .admits_operator = false,
                    .repairing = true,
                    .machine = "machine",
                    .snapshot_error = "snapshot",
                    .proxy_error = "proxy",
                    .proxy_lacks_secret = false,
                    .clients_max_by_fd_limit = 21,
                    .settings = {{"name", "value"}},
                    .leader = 22,
                    .write_wait_us = 23,
                    .pauses_writes = true,
                    .lacks_memory = false,
                    .drops_clients = true,
                    .long_script = false,
                    .unreachable_peers = {24},
                    .disk_wait_us = 25,
                    .tls_expiry_s = 26,
                    .tls_error = "tls",
                    .reload_error = "reload",
                    .replica_problem = "replica",
                    .flush_index = 27,
                    .flush_keys = 28,
                    .flush_age_s = 29,
                    .data_dir = "data",
                    .leader_priority = 30,
                    .rolled_back = true,
                    .tls_expiring_authority = "authority",
                    .tls_missing_host = "host",
                    .hangs_for_us = 31,
                    .fragmented_bytes = 32,
                    .files_lost = false,
                    .needed_bytes = 33,
                    .disk_contents = "contents",
                    .keys = 34,
                    .errors = 35,
                    .shard_links = {{2, true, 36, 37, sample_summary()}}};
  expect_frozen("node report", report, encode_node_report, decode_node_report);
}

TEST(PeerMessages, HealthFieldsOfVersion3) {
  NodeReport report;
  report.damaged_snapshot = "snapshot";
  report.transfer_error = "transfer";
  report.log_problem = "log";
  report.speed = NodeSpeed{1000, 2, 3, true, false, 4};
  report.link_flaps = true;
  for (const auto& [name, fitness] : {std::pair("slow", raft::Fitness::kSlow),
                                      {"impaired", raft::Fitness::kImpaired},
                                      {"unfit", raft::Fitness::kUnfit}}) {
    report.fitness = fitness;
    expect_frozen(fmt::format("node report: {}", name), report, encode_node_report,
                  decode_node_report, 3);
  }
  ShardSummary summary = sample_summary();
  summary.has_slot_conflict = true;
  expect_frozen("shard summary with a slot conflict", summary, encode_summary, decode_summary, 3);
}

// Older releases ignore this field, so it needs no new cluster version.
TEST(PeerMessages, DumpProblem) {
  NodeReport report;
  report.dump_problem = "dump";
  expect_frozen("node report with a dump problem", report, encode_node_report, decode_node_report,
                3);
}

// Likewise.
TEST(PeerMessages, RejectedReplicaof) {
  NodeReport report;
  report.rejected_replicaof = true;
  expect_frozen("node report with a rejected REPLICAOF", report, encode_node_report,
                decode_node_report, 4);
}

// Likewise.
TEST(PeerMessages, PreservedFiles) {
  NodeReport report;
  report.preserved_files = "dump";
  expect_frozen("node report with preserved files", report, encode_node_report, decode_node_report,
                4);
}

// Likewise.
TEST(PeerMessages, RefusalsOfClients) {
  NodeReport report;
  report.refused_for_size = report.rejects_clients = true;
  report.connections_rejected = 301;
  report.evicted_clients = 2;
  expect_frozen("node report with refusals of clients", report, encode_node_report,
                decode_node_report, 4);
}

// Likewise.
TEST(PeerMessages, StatisticsOfACache) {
  NodeReport report;
  report.hits = 1;
  report.misses = 2;
  report.evictions = 3;
  report.evicted_idle_s = 4;
  report.protected_bytes = 5;
  report.unmatched_items = "0/lock:*";
  report.unstored_lists = "maxmemory-no-evict";
  report.differing_lists = "maxmemory-evict-only";
  expect_frozen("node report of a cache", report, encode_node_report, decode_node_report, 4);
}

TEST(PeerMessages, SideMessagesOfMembers) {
  expect_frozen("digest report", DigestReport{1, {2, 3}}, encode_digest_report,
                decode_digest_report);
  expect_frozen(
      "memory limit", uint64_t{1000},
      [](uint64_t bytes) { return MemoryLimits(bytes).take_due_message(0, 1).value(); },
      MemoryLimits::decode);
  expect_frozen(
      "memory size", uint64_t{1} << 30,
      [](uint64_t bytes) { return MemoryLimits(0, bytes).size_message().value(); },
      MemoryLimits::decode_size, 4);
  using enum PoisonVote::Message::Kind;
  for (const auto& [name, kind] :
       {std::pair("waiting", kWaits), {"applied", kApplied}, {"resync", kResync}}) {
    expect_frozen(fmt::format("poison vote: {}", name), PoisonVote::Message{kind, {1, 2}},
                  PoisonVote::encode, PoisonVote::decode);
  }
  const auto bus = [](const auto& message) { return encode_bus_message(message); };
  expect_frozen("bus fragment", BusFragment{1, 3, 2, 400, true, false, "bytes"}, bus,
                decode_bus_fragment);
  expect_frozen("bus ack", BusAck{1, 2}, bus, decode_bus_ack);
  expect_frozen(
      "publication", BusPublication{{true, "channel", "message"}, 1},
      [](const BusPublication& sent) {
        return encode_publication_header(sent.publication, sent.user_changes) +
               sent.publication.channel + sent.publication.message;
      },
      decode_publication);
  expect_frozen("versions", VersionMessage{2, 1}, &VersionMessage::encode, VersionMessage::decode);
  expect_frozen("sentinel", SentinelMessage{{"a", 1}, {"b", 2}, kSampleShardId, true, 3, 4, 5, "c"},
                &SentinelMessage::encode, SentinelMessage::decode);
  expect_frozen("replay lag", ReplayLag::encode(true));
  expect_frozen("user changes", UserWatch::encode(SideMessageType::kUserChanges, 12));
  expect_frozen("user changes ack", UserWatch::encode(SideMessageType::kUserChangesAck, 12));

  OneNode follower({}, 3);
  follower.pass_us(kSampleTimeUs - follower.now_wall_us());
  follower.depose();
  follower.settle();
  const auto clock = std::ranges::find_if(follower.notes, [](const raft::Message& note) {
    return std::get<raft::SideMessage>(note.body).bytes.starts_with(
        static_cast<char>(SideMessageType::kWallClock));
  });
  ASSERT_NE(clock, follower.notes.end());
  expect_frozen("wall clock", std::get<raft::SideMessage>(clock->body).bytes);
}

// These messages have no encoder of their own, so running shards produce them.
class ShardMessages : public Clusters {
 protected:
  // The last envelope with a message of this type.
  std::string last(SideMessageType type) const {
    for (const std::string& envelope : std::views::reverse(delivered)) {
      WireReader in(envelope);
      in.text("cluster ID");
      for (const char* field : {"receiver", "sender", "generation", "token"}) in.varint(field);
      in.text("shard ID");
      if (in.rest().starts_with(static_cast<char>(type))) return envelope;
    }
    ADD_FAILURE() << "no message of type " << static_cast<int>(type);
    return "";
  }
};

TEST_F(ShardMessages, AllTypes) {
  expect_frozen("shard summary", sample_summary(), encode_summary, decode_summary);
  for (Shard* shard : shards) {
    shard->state().databases().set_cluster_version(1);
    shard->node.replica().access().confirm_logins(0);
  }
  ASSERT_EQ(ask(s, "ACL SETUSER admin on >secret ~* +@all"), kOk);
  ASSERT_EQ(ask(s, "CONFIG SET maxmemory-samples 7"), kOk);
  create();
  ASSERT_EQ(ask(t, "AUTH admin secret"), kOk);
  ASSERT_EQ(ask(t, "CONFIG SET maxmemory-samples 8"), kOk);
  Shard& restored = restore(u);
  restored.state().databases().set_cluster_version(1);
  offer(restored, s.record().topology);

  using enum SideMessageType;
  for (const auto& [name, type] : {std::pair("topology", kTopology),
                                   {"state request", kSharedStateRequest},
                                   {"state", kSharedState},
                                   {"change", kSharedChange},
                                   {"change reply", kSharedChangeReply},
                                   {"version request", kSharedVersionRequest},
                                   {"version", kSharedVersion},
                                   {"offer", kOffer}})
    expect_frozen(fmt::format("shard {}", name), last(type));
}

TEST_F(ShardMessages, Probe) {
  EXPECT_THAT(s.node.replica().grants().probe(1, topology("token")), StartsWith("NOLINK"));
  exchange();
  expect_frozen("shard probe", last(SideMessageType::kProbe), 3);
}

// Real positions depend on how writes are batched, so the shard echoes a fixed one.
TEST_F(ShardMessages, LogPosition) {
  create();
  Replica& replica = s.node.replica();
  RevertCheck check(replica.consensus(), s.state().shard(), replica.gates(),
                    replica.read_barrier());
  ShardPeers::Received received{};
  received.from = {2, 1};
  received.grant = t.record().self().grant;
  std::string heard;
  for (const uint64_t number : {11, 12, 300, 0, 0, 0, 0}) put_varint(heard, number);
  check.on_position(received, heard);
  expect_frozen("shard log position", check.position_message(2, false), 3);
}

TEST_F(ShardMessages, LeaderHint) {
  Topology with_one_node = topology();
  with_one_node.shards.at(2).nodes.resize(1);
  create();
  t.node.depose();
  exchange();
  std::string gossip(1, static_cast<char>(SideMessageType::kTopology));
  put_text(gossip, with_one_node.encode());
  gossip.append(5, '\0');  // the remaining fields are 0 or empty
  ShardPeers(s.node.replica().consensus(), s.state().shard()).send({2, 1}, gossip);
  exchange();
  expect_frozen("shard leader hint", last(SideMessageType::kLeaderHint), 4);
}

TEST_F(ShardMessages, RivalNotice) {
  create();
  Shard& restored = restore(s);
  exchange();
  Topology rival{.cluster_id = "two"};
  rival.predecessors.nodes.insert({"one", {"old", 17001}, false});
  list_group(rival, 1, restored.info(), 7);
  rival.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  ASSERT_EQ(join(restored, rival), kOk);
  run_ms(1200);
  expect_frozen("shard rival notice", last(SideMessageType::kRivalNotice), 3);
}

}  // namespace
}  // namespace raftkv::test
