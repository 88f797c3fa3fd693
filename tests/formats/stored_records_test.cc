// This build writes logs, snapshots and archives as earlier releases do, so a node can be rolled
// back until the upgrade is finished. released_files_test.py covers reading whole files.
#include <gtest/gtest.h>

#include "resp/sidecar_protocol.h"
#include "server/auth/user_files.h"
#include "server/peer/known_peers.h"
#include "server/recovery/difference_record.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/state/once_table.h"
#include "server/session/link_checkpoints.h"
#include "storage/archive/archive.h"
#include "storage/archive/segment.h"
#include "storage/disk/scratch_directory.h"
#include "storage/log/identity.h"
#include "storage/log/record.h"
#include "storage/log/rocksdb/last_write.h"
#include "storage/snapshot/snapshot_header.h"
#include "tests/formats/samples.h"
#include "tests/unit/server/command/data_world.h"
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

TEST(StoredRecords, EntryPayloads) {
  std::string batch;
  const std::vector<std::string_view> command = {"SET", "key", "value"};
  server::append_replay_inputs(batch, {kSampleTimeUs, 1, 2});
  server::append_command(batch, command, 0);
  server::append_command(batch, command, 3, "results");
  server::append_expiry(batch, 4);
  expect_frozen("batch", batch);
  expect_frozen("no-op", server::LeaderNoopPayload{1, 2, 3}.encode());

  const std::map<std::string, server::InternalEntry> entries = {
      {"digest check", server::DigestCheck{}},
      {"digest verdict", server::DigestVerdict{1, server::Digest{2, 3}}},
      {"digest undecided", server::DigestVerdict{1, std::nullopt}},
      {"poison decision", server::PoisonDecision{{1, 2}}},
      {"clock reset", server::ClockReset{-5}},
      {"upgrade", server::Upgrade{2}}};
  for (const auto& [name, entry] : entries) {
    expect_frozen("entry: " + name, entry, server::encode_internal_entry,
                  [](auto& bytes) { return std::optional(server::decode_internal_entry(bytes)); });
  }
}

TEST(StoredRecords, LogAndArchive) {
  std::string log;
  std::string segment = storage::segment_header(kSampleShardId);
  for (const raft::Entry& entry : sample_entries()) {
    const storage::EntryKey key = storage::entry_key(entry.index);
    const storage::EntryHeader header = storage::entry_header(entry);
    log.append(key.begin(), key.end()).append(header.begin(), header.end());
    storage::append_archive_record(entry, segment);
  }
  expect_frozen("log records", log);
  expect_frozen("archive title", storage::kArchiveTitle);
  expect_frozen("archive segment", storage::segment_name(301, 304) + segment);
  expect_frozen("hard state", raft::HardState{1, 2, 3}, storage::encode_hard_state,
                storage::decode_hard_state);
  expect_frozen("log position", storage::Position{1, {20, 2, 30, 3, 40, 4}, 25, 5},
                storage::encode_position, storage::decode_position);
  const std::vector<raft::SnapshotMeta> snapshots = {{2, 1, kSampleTimeUs, sample_membership()}};
  expect_frozen("snapshot list", snapshots, storage::encode_snapshots, storage::decode_snapshots);
}

TEST(StoredRecords, SnapshotFraming) {
  storage::RdbBlock block;
  storage::RdbEncoder out(block);
  out.header();
  storage::encode_snapshot_header(
      {{2, 1, kSampleTimeUs, sample_membership()}, kSampleShardId, 3, 4, 5, 1}, 6, out);
  storage::encode_part_piece("part", "piece", out);
  out.library("code");
  out.database(7, 8, 9);
  out.string_entry("key", "value", 10);
  out.end_mark();
  expect_frozen("snapshot framing", block.bytes);
}

TEST(StoredRecords, SmallFilesOfADataDirectory) {
  const auto scratch = storage::ScratchDirectory::create().value();
  const std::string path = scratch->path() + "/data";
  const auto expect_file = [&](const std::string& name) {
    std::ifstream file(path + "/" + name);
    std::string text{std::istreambuf_iterator<char>(file), {}};
    // IDENTITY has its record twice, padded to different sectors.
    expect_frozen("file " + name, text.substr(0, text.find("\n\n")));
  };
  const storage::Identity identity{kSampleShardId, 1, 2, {{1, 2, "a:1@a:2"}}, "digest", true};
  ASSERT_TRUE(storage::open_data_directory(path, identity));
  ASSERT_TRUE(storage::rewrite_identity(path, identity));
  ASSERT_TRUE(storage::mark_log_created(path));
  expect_file("IDENTITY");

  server::KnownPeers peers = server::KnownPeers::open(path).value();
  ASSERT_TRUE(peers.learn(2, {3, ""}) && peers.learn(4, {5, "mark"}));
  expect_file("peers");
  EXPECT_EQ(server::KnownPeers::open(path).value().all(), peers.all());

  ASSERT_TRUE(server::write_differences(path, {true, 1, "what"}));
  expect_file("differences");
  ASSERT_TRUE(server::write_applied_users(path, 1, "users"));
  expect_file("users");
}

TEST(StoredRecords, LastWrite) {
  const auto scratch = storage::ScratchDirectory::create().value();
  storage::LastWriteFile writer(scratch->path());
  writer.open(storage::Position{1, {20, 2, 30, 3, 40, 4}, 25, 5});
  std::ifstream file(scratch->path() + "/LAST_WRITE");
  const std::string bytes{std::istreambuf_iterator<char>(file), {}};
  expect_frozen("file LAST_WRITE", bytes, 3);
  EXPECT_TRUE(storage::read_last_write(scratch->path()).has_value());
}

std::string bytes_of_part(storage::SnapshotPart& part) {
  std::string bytes;
  part.begin_scan([&](std::string_view piece) { bytes += piece; });
  while (part.advance_scan(100)) continue;
  return bytes;
}

// Replicas parse the logged commands, so the defaults and the units of sizes are frozen, too.
TEST(StoredRecords, ChangeRules) {
  std::string payload;
  server::append_replay_inputs(payload, {kSampleTimeUs, 1, 0});
  for (const char* command :
       {"RAFT.CHANGES SET defaults", "RAFT.CHANGES SET {a}tagged PREFIX {a} ONLY del,expired",
        "RAFT.CHANGES SET {b} PREFIX p ONLY put,del VALUES 1kb MAXBYTES 1m KEEP SLOTS 3000-3999",
        "RAFT.CHANGES DROPPED defaults 300"}) {
    const Words words = split_words(command);
    server::append_command(payload, std::vector<std::string_view>(words.begin(), words.end()), 3);
  }
  Follower follower;
  follower.node.follow_entry(kSampleTimeUs, payload);
  follower.node.settle();
  server::ChangeRules& part = follower.state().change_rules();
  const std::vector<ChangeRule> rules = part.within(SlotSet::all());
  ASSERT_EQ(rules.size(), 3u);
  expect_frozen("change rules of a slot move", encode_change_rules(rules), kChangeStreamsVersion);
  EXPECT_TRUE(decode_change_rules(encode_change_rules(rules)).value() == rules);
  expect_frozen("digest of change rules", std::to_string(digest_of_rules(rules, SlotSet::all())),
                kShardRecoveryVersion);

  const std::string bytes = bytes_of_part(part);
  expect_frozen(fmt::format("snapshot part {}", part.name()), bytes, kChangeStreamsVersion);
  EXPECT_EQ(server::ChangeRules::decode(bytes).value().digest(), part.digest());
}

// Receipts contain frames. A running proxy must also understand the leader of a later release.
TEST(StoredRecords, SidecarProtocol) {
  namespace sidecar = resp::sidecar;
  using Kind = sidecar::FrameKind;
  std::string frames;
  for (const Kind kind : {Kind::kReply, Kind::kPush, Kind::kLogin, Kind::kSettings, Kind::kBlocked,
                          Kind::kResend, Kind::kAttached, Kind::kForgotten, Kind::kRefused})
    frames += sidecar::encode_frame(kind, "body", 1);
  expect_frozen("sidecar frames", frames, 3);
  std::string bits;
  for (const sidecar::Status bit :
       {sidecar::kInMulti, sidecar::kMultiFailed, sidecar::kWatching, sidecar::kCaching,
        sidecar::kSilent, sidecar::kPinned, sidecar::kClosing, sidecar::kStored})
    bits += static_cast<char>(bit);
  expect_frozen("sidecar status bits", bits, 3);
  expect_frozen("sidecar directives",
                sidecar::request_of(sidecar::kReplay, sidecar::kStart, sidecar::kSend), 3);
}

TEST(StoredRecords, SidecarResumption) {
  namespace sidecar = resp::sidecar;
  using Kind = sidecar::FrameKind;
  std::string frames;
  for (const Kind kind : {Kind::kMessage, Kind::kCheckpoint, Kind::kSubscribed, Kind::kWatched})
    frames += sidecar::encode_frame(kind, "body", 1);
  expect_frozen("sidecar frames", frames, 4);
  expect_frozen("sidecar feature bits",
                std::string{sidecar::kResumesWatches, sidecar::kResumesSubscriptions}, 4);
  expect_frozen("sidecar directives",
                sidecar::request_of(sidecar::kResume, sidecar::kResubscribe, sidecar::kRewatch), 4);
  expect_frozen("sidecar subscribe commands", sidecar::encode_request(sidecar::kSubscribeCommands),
                4);
}

TEST(StoredRecords, Receipts) {
  server::OnceTable table;
  const server::SessionOpenRecord limits{
      .ttl_s = 100, .replies_max = 10, .reply_bytes_max = 1000, .sessions_max = 1};
  const std::string frames = resp::sidecar::encode_frame(resp::sidecar::FrameKind::kReply, kOk);
  const server::ProxyRecord record{.session = table.open(limits, kSampleTimeUs).value(),
                                   .key = 301,
                                   .connection = 2,
                                   .acknowledged = 3,
                                   .first = 4,
                                   .end = 5,
                                   .frames = frames};
  expect_frozen(
      "proxy record", record, &server::ProxyRecord::encode,
      [](auto& bytes) { return std::optional(server::ProxyRecord::decode(bytes)); }, 3);
  ASSERT_TRUE(table.apply(record, kSampleTimeUs));
  // The accounted size decides whether a logged receipt is stored.
  expect_frozen("size of a receipt", std::to_string(table.receipt_bytes()), 3);

  const std::string part = bytes_of_part(table);
  expect_frozen("sessions with a receipt", part, 3);
  EXPECT_EQ(server::OnceTable::decode(part).value().digest(), table.digest());
}

TEST(StoredRecords, ProxyWrites) {
  server::OnceTable table;
  table.count_proxy_write();
  expect_frozen("sessions with a proxy write", table.encode(), 4);
  EXPECT_EQ(server::OnceTable::decode(table.encode()).value().proxy_writes(), 1u);
}

TEST(StoredRecords, MessagesAndCheckpoints) {
  std::string batch;
  server::append_message(batch, {true, "channel", "text"});
  server::append_cutoff(batch, {1, 301, 2});
  expect_frozen("a message and a cutoff", batch, 4);
  const server::LinkCheckpoint checkpoint{kSampleTimeUs, 1, {300, 2, 3}, true};
  expect_frozen("checkpoint", checkpoint, &server::LinkCheckpoint::encode,
                &server::LinkCheckpoint::decode, 4);
}

using SnapshotParts = Shards;

TEST_F(SnapshotParts, TopologyWithPredecessorsAndRuleDigests) {
  Topology all = topology();
  all.shards.at(2).rules_digest = 300;
  all.predecessors.generation = 4;
  all.predecessors.nodes.insert({"rival", {"a", 17001}, false});
  all.predecessors.nodes.insert({"superseded", {"b", 17002}, true});
  expect_frozen("topology", all, &Topology::encode, Topology::decode, kShardRecoveryVersion);
  EXPECT_EQ(all.for_version(kShardRecoveryVersion - 1).encode(), topology().encode());
}

// The archive among the fixtures has all other subcommands of RAFT.SHARD.
TEST_F(SnapshotParts, OfAReplacedShard) {
  std::string payload;
  const std::vector<std::string_view> command = {"RAFT.SHARD", "REPLACED"};
  server::append_replay_inputs(payload, {kSampleTimeUs, 1, 0});
  server::append_command(payload, command, 0);
  t.node.depose();
  t.node.follow_entry(kSampleTimeUs, payload);
  t.node.settle();
  ASSERT_TRUE(t.record().replaced);
  expect_frozen("replaced shard", t.record().encode());

  ShardRecord with_cause = t.record();
  with_cause.suspension = "reverted shard 1 has seen a later entry";
  expect_frozen("replaced shard", with_cause, &ShardRecord::encode, ShardRecord::decode,
                kStoredSuspensionVersion);
}

// A part that a later release adds must be empty at cluster version 1.
TEST_F(SnapshotParts, AllParts) {
  t.state().databases().set_cluster_version(1);
  // The parts contain times, which must not depend on how long the elections have taken.
  constexpr uint64_t kNowMs = 1'767'225'605'000;
  run_ms(static_cast<int>(kNowMs - t.node.now_ms()), 1);
  const Move move(*this, s, t);
  const std::string session = digits(ask(t, "RAFT.SESSION OPEN"));
  const std::string library = "#!lua name=one\nredis.register_function('f', function() end)";
  for (const Words& command :
       {split("RAFT.ONCE " + session + " 1 INCR {a}"), split("SCRIPT LOAD return"),
        Words{"FUNCTION", "LOAD", library}, split("CONFIG SET maxmemory-samples 7"),
        split("ACL SETUSER app on >secret ~app:* &news +get (+set ~other)"),
        split("RAFT.BACKUP EXPECT location 300")})
    ASSERT_THAT(call(t.client, command), Not(StartsWith("-")));

  int written = 0;
  for (storage::SnapshotPart* part : t.state().parts()) {
    const std::string bytes = bytes_of_part(*part);
    if (bytes.empty()) continue;
    expect_frozen(fmt::format("snapshot part {}", part->name()), bytes);
    ++written;
  }
  EXPECT_EQ(written, 8);
}

}  // namespace
}  // namespace raftkv::test
