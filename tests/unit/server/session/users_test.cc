// Users as replicated state: what holds while a change is in flight, when it is undone, on a
// follower, and after a restart. tests/compat/differential/diff_acl.py compares the rules with
// Redis.
#include <gmock/gmock.h>

#include "server/command/acl/acl_file.h"
#include "tests/unit/server/session/leader_fixture.h"

namespace raftkv::test {
namespace {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class ReplicatedUsers : public LeaderFixture {
 protected:
  void SetUp() override {
    ASSERT_EQ(client.call("ACL SETUSER app on >sesame ~app:* &news +@all"), "+OK\r\n");
    ASSERT_EQ(other.call("AUTH app sesame"), "+OK\r\n");
  }

  server::acl::Access& access() { return node.replica().access(); }
  // The entry by which another leader sets a user.
  void follow_change(std::string_view name, std::string_view rules) {
    const std::string_view words[] = {"ACL", "SETUSER", name, rules};
    std::string payload;
    server::append_command(payload, words, 0);
    node.follow_entry(node.replica().state().log_time_us() + 1, payload);
    node.settle();
  }
  std::string whole_log() {
    std::vector<raft::Entry> entries;
    node.log_store().read(1, last_index(), SIZE_MAX, entries);
    std::string bytes;
    for (const raft::Entry& entry : entries) bytes += entry.payload ? *entry.payload : "";
    return bytes;
  }
};

TEST_F(ReplicatedUsers, TheLogHasNoPassword) {
  EXPECT_EQ(client.call("ACL SETUSER app >second <sesame"), "+OK\r\n");
  EXPECT_EQ(client.call("CONFIG SET requirepass third"), "+OK\r\n");
  const std::string log = whole_log();
  for (const char* password : {"sesame", "second", "third"}) {
    EXPECT_THAT(log, Not(HasSubstr(password)));
    EXPECT_THAT(log, HasSubstr(server::acl::hash_password(password)));
  }
}

TEST_F(ReplicatedUsers, RulesAboutCommandsOfOtherServersAreKeptAndPermitNothing) {
  const std::string rules =
      "+arcount -hotkeys +commandlog|len +cluster|migrateslots +json.get -@throttle";
  EXPECT_EQ(client.call("ACL SETUSER u on alldbs ~* " + rules + " (alldbs +vadd)"), "+OK\r\n");
  EXPECT_THAT(client.call("ACL GETUSER u"), HasSubstr("-@all " + rules));
  EXPECT_THAT(client.call("ACL DRYRUN u CLUSTER INFO"), HasSubstr("no permissions"));
  for (const std::string rule : {"-flushal", "-raft.tranfer", "-cluster|nonsense", "+@nonsense"}) {
    EXPECT_THAT(client.call("ACL SETUSER u " + rule), HasSubstr("Unknown command")) << rule;
  }
  for (const std::string rule : {"db=0", "resetdbs"}) {
    EXPECT_THAT(client.call("ACL SETUSER u " + rule), HasSubstr("databases is not supported"))
        << rule;
  }
}

TEST_F(ReplicatedUsers, NoRuleEndsItsSelectorInAnAclFile) {
  for (const std::string rule : {"(~a))", "(&a))", "(+select|0))"}) {
    EXPECT_THAT(client.call("ACL SETUSER u " + rule), HasSubstr("cannot end with ')'")) << rule;
  }
  EXPECT_EQ(client.call("ACL SETUSER u ~a) (~(a[)])"), "+OK\r\n");
  EXPECT_TRUE(server::acl::survives_acl_file(*access().users().in_force().find("u")));
}

TEST_F(ReplicatedUsers, AclSaveWritesNoFileThatCannotBeRead) {
  depose();
  follow_change("later", "9\non\n+command-of-a-later-release");
  EXPECT_THAT(client.call("ACL SAVE"), HasSubstr("user 'later' has rules that cannot"));
  EXPECT_FALSE(server::acl::survives_acl_file(server::acl::User("", 1)));
}

TEST_F(ReplicatedUsers, ALoginFollowsTheCommit) {
  hold_commits();
  send_all(client, {"ACL SETUSER new on nopass +@all", "ACL SETUSER app resetpass"});
  Client third(node);
  EXPECT_THAT(third.call("AUTH new x"), StartsWith("-WRONGPASS"));
  EXPECT_EQ(third.call("AUTH app sesame"), "+OK\r\n");
  release();
  EXPECT_THAT(third.call("AUTH app sesame"), StartsWith("-WRONGPASS"));
  EXPECT_EQ(third.call("AUTH new x"), "+OK\r\n");
}

TEST_F(ReplicatedUsers, NoCallOfAUserComesAfterItsDeletionInTheLog) {
  hold_commits();
  send_all(client, {"ACL DELUSER app"});
  EXPECT_FALSE(other.send("SET app:k v"));
  EXPECT_FALSE(access().is_revoked(other.session().state())) << "it is not committed";
  release();
  EXPECT_TRUE(access().is_revoked(other.session().state()));
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("SET app:k v"), "");
  EXPECT_TRUE(other.session().finished());
  EXPECT_EQ(client.call("EXISTS app:k"), ":1\r\n:0\r\n");
}

TEST_F(ReplicatedUsers, APermissionInFlightIsAwaited) {
  hold_commits();
  send_all(client, {"ACL SETUSER app ~more"});
  EXPECT_TRUE(other.send("GET app:k")) << "both versions permit it";
  EXPECT_FALSE(other.send("GET more"));
  release();
  EXPECT_EQ(other.call("GET more"), "$-1\r\n$-1\r\n");
}

TEST_F(ReplicatedUsers, AChangeThatIsUndoneHasNeverCounted) {
  const auto digest = node.replica().state().digest_of_parts();
  hold_commits();
  send_all(client, {"ACL SETUSER app -ping", "ACL DELUSER app", "ACL SETUSER app on nopass"});
  EXPECT_NE(node.replica().state().digest_of_parts(), digest);
  EXPECT_FALSE(other.send("PING"));
  depose();
  EXPECT_EQ(node.replica().state().digest_of_parts(), digest);
  EXPECT_EQ(other.call("PING"), "+PONG\r\n");
  EXPECT_FALSE(access().is_revoked(other.session().state()));
}

TEST_F(ReplicatedUsers, ANewUserOfTheSameNameIsAnotherOne) {
  send_all(client, {"MULTI", "ACL DELUSER app", "ACL SETUSER app on >sesame ~* +@all", "EXEC"});
  node.settle();
  EXPECT_TRUE(access().is_revoked(other.session().state()));
  EXPECT_EQ(other.call("GET app:k"), "");
}

TEST_F(ReplicatedUsers, ATransactionIsJudgedByItsOwnChanges) {
  send_all(other, {"MULTI", "ACL SETUSER app resetkeys", "SET app:k v",
                   "EVAL return(redis.pcall('set','app:k','v')) 0"});
  const std::string reply = other.call("EXEC");
  EXPECT_THAT(reply, HasSubstr("no permission to touch the specified keys"));
  EXPECT_THAT(reply, HasSubstr("ACL failure in script"));
  EXPECT_EQ(client.call("EXISTS app:k"), ":0\r\n");
}

TEST_F(ReplicatedUsers, ABlockedClientGetsNoElementAfterItsKeyIsTakenAway) {
  ASSERT_FALSE(other.send("BLPOP app:list 0"));
  hold_commits();
  send_all(client, {"ACL SETUSER app resetkeys", "RPUSH app:list secret"});
  node.settle();
  EXPECT_EQ(other.take(), "") << "the rule may still be undone";
  release();
  EXPECT_EQ(other.take(), "-NOPERM No permissions to access a key\r\n");
  EXPECT_EQ(client.call("LLEN app:list"), "+OK\r\n:1\r\n:1\r\n");
}

TEST_F(ReplicatedUsers, ASubscriberIsRevokedWithItsChannel) {
  ASSERT_THAT(other.call("SUBSCRIBE news"), StartsWith("*3"));
  client.call("ACL SETUSER app resetchannels (&n*)");
  EXPECT_FALSE(access().is_revoked(other.session().state()));
  client.call("ACL SETUSER app clearselectors");
  EXPECT_TRUE(access().is_revoked(other.session().state()));
}

TEST_F(ReplicatedUsers, RaftOnceIsJudgedByWhatItCarriesAndKeepsUsersApart) {
  const std::string foreign = open_session();
  client.call("SET secret value");
  EXPECT_EQ(client.call("RAFT.ONCE " + foreign + " 1 GETDEL secret"), "$5\r\nvalue\r\n");
  for (const char* carried : {" 1 GETDEL app:k", " 1 EVAL return(1) 0"}) {
    EXPECT_THAT(other.call("RAFT.ONCE " + foreign + carried),
                StartsWith("-NOPERM this session belongs to another user"));
  }
  EXPECT_THAT(other.call("RAFT.SESSION CLOSE " + foreign),
              StartsWith("-NOPERM this session belongs to another user"));
  const std::string reply = other.call("RAFT.SESSION OPEN");
  const std::string own = reply.substr(1, reply.size() - 3);
  EXPECT_THAT(other.call("RAFT.ONCE " + own + " 1 INCR secret"), StartsWith("-NOPERM No perm"));
  EXPECT_EQ(other.call("RAFT.ONCE " + own + " 1 INCR app:k"), ":1\r\n");
  const server::OnceTable& table = node.replica().state().once();
  EXPECT_EQ(server::OnceTable::decode(table.encode())->owner_of(std::stoull(own)),
            table.owner_of(std::stoull(own)));
  EXPECT_EQ(client.call("RAFT.SESSION CLOSE " + own), ":1\r\n") << "it may do everything";
}

TEST_F(ReplicatedUsers, OwnCommandsOfferNoWayAroundARule) {
  EXPECT_THAT(other.call("RAFT.SNAPSHOT READ 1 1 0 100"), HasSubstr("to read all keys"));
  EXPECT_THAT(other.call("RAFT.BACKUP LOG 1 100"), HasSubstr("to read all keys"));
  client.call("ACL SETUSER app -config|set");
  EXPECT_THAT(other.call("RAFT.SETTING maxmemory-samples 3"), HasSubstr("'config|set' command"));
  client.call("ACL SETUSER app -@all +config|set");
  EXPECT_EQ(other.call("CONFIG SET maxmemory-samples 3"), "+OK\r\n");
  EXPECT_THAT(other.call("CONFIG SET requirepass mine"), HasSubstr("'acl|setuser' command"));
}

TEST_F(ReplicatedUsers, AFollowerAsksTheLeaderBeforeItDenies) {
  depose();
  node.answer_reads(false);
  Client third(node);
  EXPECT_FALSE(third.send("AUTH new x"));
  EXPECT_FALSE(other.send("SUBSCRIBE more"));
  follow_change("new", "7\non\nnopass\n+a-command-of-the-next-release");
  node.answer_reads(true);
  pass_ms(200);
  EXPECT_EQ(third.call("AUTH new x"), "+OK\r\n");
  EXPECT_EQ(other.call("SUBSCRIBE more"), "-NOPERM No permissions to access a channel\r\n");
}

TEST_F(ReplicatedUsers, UsersComeBackFromASnapshot) {
  const std::string listed = client.call("ACL LIST");
  ASSERT_EQ(client.call("SAVE"), "+OK\r\n");
  const raft::SnapshotMeta meta = node.replica().dataset().snapshots().newest();
  const auto digest = node.replica().state().digest_of_parts();
  client.close();
  other.close();
  node.restart();
  node.replica().loaded(*node.read_snapshot({.term = meta.term, .index = meta.index}));
  EXPECT_EQ(node.replica().state().digest_of_parts(), digest);
  EXPECT_EQ(Client(node).call("ACL LIST"), listed);
}

TEST(FirstUsers, ComeFromTheAclFileUntilTheFirstChange) {
  OneNode node;
  auto initial = server::acl::parse_acl_file("user default off\nuser admin on nopass +@all",
                                             [](std::string_view) { return uint64_t{0}; });
  node.replica().state().users().set_initial(*initial);
  Client admin(node);
  EXPECT_EQ(admin.call("AUTH admin x"), "+OK\r\n");
  EXPECT_EQ(admin.call("ACL SETUSER more"), "+OK\r\n");
  node.replica().state().users().set_initial({});
  EXPECT_TRUE(node.replica().access().password_required());
  EXPECT_EQ(admin.call("ACL USERS"), "*3\r\n$5\r\nadmin\r\n$7\r\ndefault\r\n$4\r\nmore\r\n");
  node.host().acl_file_field = "user admin on nopass +@all\nuser bad >sesame open";
  EXPECT_THAT(admin.call("ACL LOAD"), StartsWith("-ERR aclfile, line 2: Syntax error."));
  node.host().acl_file_field = "# a comment\r\nuser admin on nopass +acl\r\n";
  admin.session().state().proxied = true;
  EXPECT_THAT(admin.call("ACL LOAD"),
              StartsWith("-ERR ACL LOAD would read the aclfile of another"));
  admin.session().state().proxied = false;
  EXPECT_EQ(admin.call("ACL LOAD"), "+OK\r\n");
  EXPECT_EQ(admin.call("ACL USERS"), "*2\r\n$5\r\nadmin\r\n$7\r\ndefault\r\n");
}

}  // namespace
}  // namespace raftkv::test
