// A shard that is behind may accept a revoked password. Such a login ends when it catches up.
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

// A client that is closed when its login is revoked, as by the server.
class Connection {
 public:
  explicit Connection(Shard& shard) : client(shard.node), node_(shard.node) {
    node_.after_turn = [this] {
      if (!closed) closed = node_.replica().access().is_revoked(client.session().state());
    };
  }
  ~Connection() { node_.after_turn = nullptr; }

  Client client;
  bool closed = false;

 private:
  OneNode& node_;
};

class LoginsBeforeJoin : public Clusters {
 protected:
  void SetUp() override {
    for (Shard* shard : shards) shard->node.replica().access().confirm_logins(0);
    ASSERT_EQ(ask(s, "ACL SETUSER admin on >old ~* +@all"), kOk);
  }
  static bool is_confirmed(Shard& shard) {
    const server::acl::Access& access = shard.node.replica().access();
    return access.is_confirmed(access.last_login());
  }
};

class Logins : public LoginsBeforeJoin {
 protected:
  void SetUp() override {
    LoginsBeforeJoin::SetUp();
    create();
  }
  void revoke_while_t_is_cut_off(const std::string& rules = "resetpass >new") {
    isolate(t);
    ASSERT_THAT(ask(s, "ACL SETUSER admin " + rules),
                StartsWith("-UNKNOWN the change was committed"));
    drop();
  }
  void catch_up() {
    mend();
    run_ms(1100);
  }
};

TEST_F(Logins, AShardThatIsCutOffServesARevokedPasswordOnlyUntilItCatchesUp) {
  revoke_while_t_is_cut_off();
  Connection late(t);
  ASSERT_EQ(ask(late.client, "AUTH admin old"), kOk);
  run_ms(3000);
  EXPECT_EQ(ask(late.client, "SET {a}k 1"), kOk);
  catch_up();
  EXPECT_TRUE(late.closed);
}

TEST_F(Logins, AUserThatWasTurnedOffIsClosed) {
  revoke_while_t_is_cut_off("off");
  Connection late(t);
  ASSERT_EQ(ask(late.client, "AUTH admin old"), kOk);
  catch_up();
  EXPECT_TRUE(late.closed);
}

TEST_F(Logins, APasswordThatIsStillValidIsConfirmed) {
  revoke_while_t_is_cut_off(">another");
  Connection late(t);
  ASSERT_EQ(ask(late.client, "AUTH admin old"), kOk);
  drop();
  catch_up();
  EXPECT_FALSE(late.closed);
  EXPECT_TRUE(is_confirmed(t));
}

TEST_F(Logins, AsInRedisAConnectionOutlivesItsPassword) {
  for (Shard* shard : {&s, &t}) {
    ASSERT_EQ(ask(s, "ACL SETUSER admin >old"), kOk);
    Connection own(*shard);
    ASSERT_TRUE(send(own.client, split("AUTH admin old")));
    ASSERT_EQ(own.client.take(), kOk);
    EXPECT_EQ(ask(own.client, "ACL SETUSER admin resetpass >new"), kOk);
    EXPECT_FALSE(own.closed);
  }
}

TEST_F(Logins, ARevokedPasswordDoesNotBringItselfBack) {
  revoke_while_t_is_cut_off();
  ASSERT_EQ(ask(t, "AUTH admin old"), kOk);
  const Words change = split("ACL SETUSER admin >old");
  ASSERT_FALSE(send(t.client, change));
  catch_up();
  EXPECT_THAT(resume(t.client, change), StartsWith("-NOPERM this connection's credentials"));
  EXPECT_THAT(ask(s, "AUTH admin old"), StartsWith("-WRONGPASS"));
}

TEST_F(Logins, ARevokedPasswordChangesNoSlotAndNoShard) {
  revoke_while_t_is_cut_off();
  run_ms(5100);
  ASSERT_EQ(ask(t, "AUTH admin old"), kOk);
  const Topology before = t.record().topology;
  Topology forged = before;
  forged.slots.assign(SlotSet({0, 8191}), {.shard = 3, .epoch = 99});
  Topology without_third = before;
  list_group(without_third, 3, {.left = true, .nodes = u.info().nodes}, 1);
  for (const Words& change :
       {Words{"RAFT.SHARD", "LEARN", forged.encode()},
        Words{"RAFT.SHARD", "GRANT", without_third.encode()}, split("RAFT.SHARD FENCE 9000"),
        split("RAFT.SHARD IMPORT x 1 1"), split("RAFT.SHARD LEAVE"),
        split("RAFT.SHARD HANDOFF 9000 1 3 103 id 0"), split("RAFT.SHARD PAUSE 10")}) {
    EXPECT_THAT(call(t.client, change), StartsWith("-CLUSTERDOWN could not change shards or slot "
                                                   "assignments because shard 1 has not confirmed"))
        << change[1];
  }
  Topology hijacked = before;
  list_group(hijacked, 1, s.info(), 1);
  EXPECT_THAT(grant(t, hijacked), StartsWith("-NOOFFER"));
  EXPECT_EQ(t.record().topology, before);
}

TEST_F(Logins, AChangeThatIsFetchedButNotCommittedConfirmsNoLogin) {
  revoke_while_t_is_cut_off();
  ASSERT_EQ(ask(t, "AUTH admin old"), kOk);
  run_ms(100);
  t.node.stop_followers_disks();
  mend();
  run_ms(600);
  EXPECT_FALSE(is_confirmed(t));
}

TEST_F(Logins, AReplyFromBeforeALoginDoesNotConfirmIt) {
  delay(s, t);
  ASSERT_EQ(ask(t, "AUTH admin old"), kOk);
  const auto early = std::exchange(s.node.to_shards, {});
  catch_up();
  revoke_while_t_is_cut_off();
  ASSERT_EQ(ask(t, "AUTH admin old"), kOk);
  for (const auto& message : early) t.node.replica().on_shard_message(message.second);
  exchange();
  EXPECT_FALSE(is_confirmed(t));
}

TEST_F(Logins, Shard1ConfirmsNoLoginWithoutItsQuorum) {
  s.node.silence_followers();
  ASSERT_EQ(ask(t, "AUTH admin old"), kOk);
  EXPECT_FALSE(is_confirmed(t));
  commit(s);
  EXPECT_TRUE(is_confirmed(t));
}

TEST_F(Logins, AShardThatHasLeftChangesNothing) {
  ASSERT_EQ(ask(u, "RAFT.SHARD LEAVE"), kOk);
  EXPECT_THAT(ask(u, "ACL SETUSER admin >leaked"), StartsWith("-ERR shard 3 has left"));
  EXPECT_THAT(ask(s, "AUTH admin leaked"), StartsWith("-WRONGPASS"));
}

TEST_F(Logins, NoShardFetchesTheUsersOfOneThatHasLeft) {
  ASSERT_EQ(ask(u, "RAFT.SHARD LEAVE"), kOk);
  const uint64_t version = s.record().shared_version;
  u.node.replica().executor().execute_without_client([](server::Item& item) {
    item.run_as_logged(std::vector<std::string_view>{"RAFT.SHARD", "ADOPTED", "99", "0", "1"}, 0);
  });
  run_ms(1100);
  ASSERT_EQ(u.record().shared_version, 99u);
  for (Shard* shard : {&s, &t}) EXPECT_EQ(shard->record().shared_version, version);
}

TEST_F(LoginsBeforeJoin, AClientWithoutThePasswordIsClosedWhenItsClusterJoins) {
  ASSERT_EQ(ask(s, "ACL SETUSER default >secret"), kOk);
  Connection at_waiting(t);
  Connection at_single(u);
  u.state().shard().set_identity(1, u.info().shard_id);
  for (Connection* stranger : {&at_waiting, &at_single})
    ASSERT_EQ(ask(stranger->client, "AUTH default guess"), kOk);
  ASSERT_TRUE(is_confirmed(u));
  u.state().shard().set_identity(3, u.info().shard_id);
  create();
  EXPECT_TRUE(at_waiting.closed);
  EXPECT_TRUE(at_single.closed);
}

}  // namespace
}  // namespace raftkv::test
