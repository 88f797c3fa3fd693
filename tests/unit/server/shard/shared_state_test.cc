// Users, libraries and cluster-wide settings are equal on all shards.
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

class SharedState : public Shards {
 protected:
  static Words load(const std::string& library, const std::string& function = "f") {
    return {"FUNCTION", "LOAD", "REPLACE",
            fmt::format("#!lua name={0}\nredis.register_function('{1}', function() return '{0}' "
                        "end)",
                        library, function)};
  }
  static bool has_user(Shard& shard, const std::string& name) {
    return shard.state().users().executed().all().contains(name);
  }
  void pause_writes_of_s() {
    s.node.replica().pause().hold_writes(s.node.replica().monotonic_us() + 60'000'000);
  }
  // Later messages are still delayed.
  void deliver_from_s_to_t() {
    for (const auto& message : std::exchange(s.node.to_shards, {}))
      t.node.replica().on_shard_message(message.second);
  }
  // Shard 2 gets a ticket for the change, which then stays in the network until its client has
  // given up. Returns the messages.
  auto hold_back(const Words& change) {
    delay(s, t);
    EXPECT_FALSE(send(t.client, change));
    exchange();
    deliver_from_s_to_t();
    t.settle();
    auto late = std::exchange(t.node.to_shards, {});
    mend();
    EXPECT_THAT(resume(t.client, change), StartsWith("-UNKNOWN shard 1"));
    return late;
  }
  void expect_all_equal() {
    for (Shard* shard : {&t, &u}) {
      const auto difference =
          server::SharedState(s.state()).commands_from(server::SharedState(shard->state()));
      EXPECT_THAT(difference, testing::ElementsAre(testing::Contains("ADOPTED")));
      EXPECT_EQ(shard->record().shared_version, s.record().shared_version);
    }
  }
};

TEST_F(SharedState, AnAclFileIsLoadedOnlyByTheNodeThatWasAsked) {
  s.node.host().acl_file_field = "user app on >leaked";
  EXPECT_THAT(ask(t, "ACL LOAD"), StartsWith("-ERR ACL LOAD would read the aclfile of another"));
  EXPECT_THAT(ask(u, "AUTH app leaked"), StartsWith("-WRONGPASS"));
  EXPECT_EQ(ask(s, "ACL LOAD"), kOk);
  EXPECT_EQ(ask(u, "AUTH app leaked"), kOk);
}

TEST_F(SharedState, AChangeAtAnyShardIsAnsweredWhenAllHaveIt) {
  Follower of_s(Shard::options_of(1));
  Follower of_t(Shard::options_of(2));
  EXPECT_EQ(ask(t, "ACL SETUSER alice on >secret +@all ~*"), kOk);
  EXPECT_EQ(ask(u, "AUTH alice secret"), kOk);
  EXPECT_EQ(call(u.client, load("one")), bulk("one"));
  EXPECT_EQ(ask(t, "FCALL f 0"), bulk("one"));
  EXPECT_EQ(ask(s, "CONFIG SET notify-keyspace-events KAn"), kOk);
  EXPECT_THAT(ask(t, "ACL SETUSER bob nonsense"), StartsWith("-ERR Error in ACL SETUSER"));
  expect_all_equal();
  EXPECT_EQ(ask(t, "FUNCTION FLUSH"), kOk);
  EXPECT_EQ(ask(t, "ACL DELUSER alice"), ":1\r\n");
  expect_all_equal();
  EXPECT_TRUE(of_s.agrees_with(s.node));
  EXPECT_TRUE(of_t.agrees_with(t.node));
}

TEST_F(SharedState, AShardThatMissesChangesIsNamedAndCatchesUpFromAnyOther) {
  ask(s, "ACL SETUSER alice on nopass +@all ~*");
  call(s.client, load("one"));
  Client alice(u.node);
  ASSERT_EQ(ask(alice, "AUTH alice any"), kOk);
  isolate(u);
  EXPECT_THAT(ask(t, "ACL DELUSER alice"),
              StartsWith("-UNKNOWN the change was committed, but shard 3"));
  ask(t, "ACL SETUSER alice on nopass +@all ~*");
  ask(t, "FUNCTION DELETE one");
  call(t.client, load("another"));
  drop();
  mend();
  isolate(s);
  run_ms(1100);
  expect_all_equal();
  EXPECT_EQ(ask(u, "FCALL f 0"), bulk("another"));
  // It has logged in as an earlier user of that name.
  EXPECT_EQ(ask(alice, "DBSIZE"), "");
}

class SlowShards : public Shards {
 protected:
  SlowShards() : Shards(0, options()) {}

  static raft::Options options() {
    raft::Options options;
    options.election_timeout_us = 3'000'000;
    return options;
  }
};

TEST_F(SlowShards, AChangeWaitsForTwoElectionTimeouts) {
  const Words change = split("ACL SETUSER alice");
  isolate(u);
  ASSERT_FALSE(send(t.client, change));
  run_ms(5900);
  ASSERT_FALSE(send(t.client, change));
  run_ms(200);
  ASSERT_TRUE(send(t.client, change));
  EXPECT_THAT(t.client.take(), StartsWith("-UNKNOWN the change was committed, but shard 3"));
}

TEST_F(SharedState, AChangeThatIsNotCommittedDoesNotLeaveShard1) {
  s.node.stop_followers_disks();
  const Words change = split("ACL SETUSER alice");
  ASSERT_FALSE(send(s.client, change));
  run_ms(600);
  EXPECT_TRUE(has_user(s, "alice"));
  EXPECT_FALSE(has_user(t, "alice"));
  commit(s);
  EXPECT_EQ(resume(s.client, change), kOk);
  EXPECT_TRUE(has_user(t, "alice"));
}

TEST_F(SharedState, TheDelayedChangeOfADeletedUserDoesNotBringItBack) {
  ask(s, "ACL SETUSER alice on nopass +@all ~*");
  Client alice(t.node);
  ask(alice, "AUTH alice any");
  isolate(t);
  ASSERT_FALSE(send(alice, split("ACL SETUSER alice on nopass +@all ~*")));
  EXPECT_THAT(ask(s, "ACL DELUSER alice"), StartsWith("-UNKNOWN"));
  mend();
  run_ms(1100);
  for (Shard* shard : shards) EXPECT_FALSE(has_user(*shard, "alice"));
}

TEST_F(SharedState, ALateChangeDoesNotUndoALaterOne) {
  ask(s, "ACL SETUSER alice");
  for (const char* deleted : {":1\r\n", ":0\r\n"}) {
    const auto late = hold_back(split("ACL SETUSER alice on"));
    EXPECT_EQ(ask(u, "ACL DELUSER alice"), deleted);
    t.node.to_shards = late;
    exchange();
    EXPECT_FALSE(has_user(s, "alice"));
  }
}

TEST_F(SharedState, ALateChangeTakesEffectOnlyInTheTermOfItsTicket) {
  for (const bool same_term : {false, true}) {
    const auto late = hold_back(split("ACL SETUSER alice"));
    if (!same_term) fail_over(s);
    t.node.to_shards = late;
    exchange();
    EXPECT_EQ(has_user(s, "alice"), same_term);
  }
}

TEST_F(SharedState, AnOvertakenChangeIsRepeatedWhileItsClientWaits) {
  const Words first = split("ACL SETUSER alice");
  delay(s, t);
  ASSERT_FALSE(send(t.client, first));
  exchange();
  EXPECT_EQ(ask(u, "ACL SETUSER bob"), kOk);
  mend();
  EXPECT_EQ(resume(t.client, first), kOk);
}

TEST_F(SharedState, AChangeIsOvertakenOnlyOnce) {
  delay(s, t);
  ASSERT_FALSE(send(t.client, split("ACL SETUSER alice")));
  exchange();
  for (Shard* nearer : {&s, &u}) {
    EXPECT_FALSE(has_user(s, "alice"));
    ASSERT_FALSE(send(nearer->client, split("ACL DELUSER nobody")));
    exchange();
    deliver_from_s_to_t();
    exchange();
  }
  EXPECT_TRUE(has_user(s, "alice"));
}

TEST_F(SharedState, ALateChangeDelaysOthersOnlyBriefly) {
  const auto late = hold_back(split("ACL SETUSER alice"));
  ASSERT_EQ(ask(u, "ACL SETUSER bob"), kOk);
  t.node.to_shards = late;
  exchange();
  EXPECT_EQ(ask(u, "ACL SETUSER carol"), kOk);
}

TEST_F(SharedState, ALostRequestForATicketIsRepeated) {
  const Words change = split("ACL SETUSER alice");
  ASSERT_FALSE(send(t.client, change));
  drop();
  EXPECT_EQ(resume(t.client, change), kOk);
}

TEST_F(SharedState, AHeldChangeIsNotOvertaken) {
  ask(s, "ACL SETUSER alice on nopass +@all ~*");
  ASSERT_EQ(ask(t, "AUTH alice any"), kOk);
  // Her library is held until the change of her rules is committed. Other users need not wait.
  s.node.stop_followers_disks();
  ASSERT_FALSE(send(s.client, split("ACL SETUSER alice -get")));
  exchange();
  ASSERT_FALSE(send(t.client, load("one")));
  exchange();
  ASSERT_TRUE(s.state().libraries().all().empty());
  const Words later = split("FUNCTION FLUSH");
  ASSERT_FALSE(send(u.client, later));
  exchange();
  commit(s);
  EXPECT_EQ(resume(t.client, load("one")), bulk("one"));
  EXPECT_EQ(resume(u.client, later), kOk);
  EXPECT_TRUE(s.state().libraries().all().empty());
}

TEST_F(SharedState, AHeldChangeIsNotExecutedAfterAReelection) {
  const Words change = split("ACL SETUSER alice");
  pause_writes_of_s();
  ASSERT_FALSE(send(t.client, change));
  exchange();
  delay(s, t);
  fail_over(s);
  s.node.replica().pause().end();
  exchange();
  EXPECT_FALSE(has_user(s, "alice"));
  // Its client still waits, so shard 2 repeats it with a new ticket.
  mend();
  EXPECT_EQ(resume(t.client, change), kOk);
}

TEST_F(SharedState, AHeldChangeIsNotExecutedAfterItsTimeout) {
  pause_writes_of_s();
  EXPECT_THAT(ask(t, "ACL SETUSER alice"), StartsWith("-UNKNOWN shard 1"));
  run_ms(100);
  s.node.replica().pause().end();
  exchange();
  EXPECT_FALSE(has_user(s, "alice"));
}

TEST_F(SharedState, Shard1ChecksThePermissionAgain) {
  ask(s, "ACL SETUSER alice on nopass +@all ~*");
  Client alice(t.node);
  ask(alice, "AUTH alice any");
  delay(s, t);
  delay(u, t);
  EXPECT_THAT(ask(s, "ACL SETUSER alice -acl"), StartsWith("-UNKNOWN"));
  const Words change = split("ACL SETUSER mallory on nopass +@all");
  ASSERT_FALSE(send(alice, change));
  exchange();
  mend();
  EXPECT_THAT(resume(alice, change), StartsWith("-NOPERM"));
  EXPECT_FALSE(has_user(s, "mallory"));
}

TEST_F(SharedState, AUserThatDeletesItselfIsToldThatItHas) {
  ask(s, "ACL SETUSER alice on nopass +@all ~*");
  ask(t, "AUTH alice any");
  EXPECT_EQ(ask(t, "ACL DELUSER alice"), ":1\r\n");
}

TEST_F(SharedState, WhileShard1IsDownOnlyWhatChangesNothingSucceeds) {
  call(s.client, load("one"));
  ask(s, "CONFIG SET notify-keyspace-events Ex");
  ask(s, "ACL SETUSER alice");
  isolate(s);
  EXPECT_EQ(call(t.client, load("one")), bulk("one"));
  EXPECT_EQ(ask(t, "CONFIG SET notify-keyspace-events Ex"), kOk);
  EXPECT_EQ(ask(t, "FUNCTION DELETE absent"), kOk);
  EXPECT_THAT(call(t.client, load("one", "g")), StartsWith("-CLUSTERDOWN shard 1"));
  EXPECT_THAT(ask(t, "ACL SETUSER alice"), StartsWith("-CLUSTERDOWN shard 1"));
  EXPECT_EQ(ask(t, "SET {a}k 1"), kOk);
}

TEST_F(SharedState, WhileShard1IsDownOnlyARestoreOfTheSameLibrariesSucceeds) {
  call(s.client, load("one"));
  const std::string reply = ask(s, "FUNCTION DUMP");
  const std::string dump = reply.substr(reply.find('\n') + 1, std::stoul(reply.substr(1)));
  call(s.client, load("two", "g"));
  isolate(s);
  EXPECT_EQ(call(t.client, {"FUNCTION", "RESTORE", dump, "REPLACE"}), kOk);
  EXPECT_THAT(call(t.client, {"FUNCTION", "RESTORE", dump, "FLUSH"}),
              StartsWith("-CLUSTERDOWN shard 1"));
}

TEST_F(SharedState, ARepeatedChangeSucceedsOnlyWhenAllShardsHaveIt) {
  for (const Words& change :
       {load("one"), split("CONFIG SET maxmemory-samples 9"), split("FUNCTION DELETE one")}) {
    isolate(u);
    for (Shard* shard : {&s, &s, &t})
      EXPECT_THAT(call(shard->client, change),
                  StartsWith("-UNKNOWN the change was committed, but shard 3"));
    mend();
    EXPECT_THAT(call(t.client, change), Not(StartsWith("-")));
    expect_all_equal();
  }
}

TEST_F(SharedState, ALibraryThatAllHaveIsLoadedAtOnceWhileAChangeOfUsersIsOpen) {
  call(s.client, load("one"));
  isolate(u);
  ASSERT_THAT(ask(s, "ACL SETUSER alice"), StartsWith("-UNKNOWN"));
  isolate(s);
  fail_over(t);
  EXPECT_EQ(call(t.client, load("one")), bulk("one"));
}

TEST_F(SharedState, AChangeWaitsForShard1sNextLeader) {
  s.node.depose();
  EXPECT_EQ(ask(t, "ACL SETUSER alice"), kOk);
}

TEST_F(SharedState, ARestoredShard1OrdersNoChange) {
  s.node.replica().set_shard_id("restored");
  EXPECT_THAT(ask(t, "ACL SETUSER alice"), StartsWith("-CLUSTERDOWN shard 1"));
  EXPECT_FALSE(has_user(s, "alice"));
}

TEST_F(SharedState, ARestoredShardRefusesAChangeThatItWouldLose) {
  t.node.replica().set_shard_id("restored");
  EXPECT_THAT(ask(t, "ACL SETUSER alice"), StartsWith("-CLUSTERDOWN shard 2 was restored"));
}

TEST_F(SharedState, ATransactionCannotChangeIt) {
  ask(t, "MULTI");
  EXPECT_THAT(call(t.client, load("one")), HasSubstr("cannot be changed in a transaction"));
  EXPECT_THAT(ask(t, "EXEC"), StartsWith("-EXECABORT"));
}

}  // namespace
}  // namespace raftkv::test
