// Logins: whose password counts, from where, and how fast it can be guessed.
#include "server/command/connection/access.h"
#include "base/text/split.h"

#include <gmock/gmock.h>

#include <random>

#include "tests/support/run_local.h"

namespace raftkv::server::acl {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::StartsWith;

class Logins : public testing::Test {
 protected:
  void set_user(std::string_view name, std::string_view rules) {
    User user(std::string(name), 0);
    ASSERT_TRUE(user.apply(split_words(rules, " ")));
    world.host.users_field.change(name, std::make_shared<User>(user), undo);
  }
  bool logs_in(std::string_view user, std::string_view password) {
    return world.run({"AUTH", user, password}) == "+OK\r\n";
  }
  void use_up_guesses() {
    for (uint64_t i = 0; i < GuessLimiter::kBurst; ++i) {
      ASSERT_THAT(world.run({"AUTH", "app", std::to_string(i)}), StartsWith("-WRONGPASS invalid"));
    }
  }

  test::LocalWorld world;
  Access& access = world.host.access();
  data::UndoLog undo;
};

TEST_F(Logins, RequirepassReplacesNopass) {
  world.host.require_password("file");
  set_user("default", "on nopass +get");
  EXPECT_FALSE(logs_in("default", "any"));
  EXPECT_TRUE(logs_in("default", "file"));
  set_user("default", "on >own");
  EXPECT_FALSE(logs_in("default", "file"));
  EXPECT_TRUE(logs_in("default", "own"));
}

TEST_F(Logins, TheOperatorNeedsItsFileAndTheLoopbackInterface) {
  access.set_passwords({.operator_hashes = {hash_password("way in")}});
  EXPECT_FALSE(logs_in("operator", "way in"));
  world.client.from_loopback = true;
  EXPECT_FALSE(logs_in("operator", ""));
  EXPECT_TRUE(logs_in("operator", "way in"));
  EXPECT_FALSE(access.is_revoked(world.client));
  access.set_passwords({});
  EXPECT_TRUE(access.is_revoked(world.client));
}

TEST_F(Logins, AreVerifiedAgainUntilTheyAreConfirmed) {
  access.confirm_logins(0);
  access.reset_login(world.client);
  set_user("default", "on >own +@all");
  EXPECT_TRUE(access.is_revoked(world.client));
  constexpr std::string_view kPing[] = {"ping"};
  EXPECT_TRUE(access.check(world.client.login, *CommandTable::instance().resolve(kPing), kPing));
  ASSERT_TRUE(logs_in("default", "own"));
  access.confirm_logins(access.last_login());
  set_user("default", "on >other +@all");
  EXPECT_FALSE(access.is_revoked(world.client)) << "as in Redis";
}

TEST_F(Logins, ALockedNodeAdmitsOnlyTheOperator) {
  access.set_passwords({.operator_hashes = {hash_password("way in")}});
  access.set_locked(true);
  world.client.from_loopback = true;
  access.reset_login(world.client, "default");
  EXPECT_FALSE(world.client.authenticated);
  EXPECT_THAT(world.run({"AUTH", "default", "any"}), StartsWith("-LOADING"));
  EXPECT_TRUE(logs_in("operator", "way in"));
}

TEST_F(Logins, ACertificateNamesOnlyAUserThatIsOn) {
  set_user("default", "off");
  set_user("app", "on");
  set_user("old", "off");
  for (const char* name : {"app", "old", "default", "operator", "unknown"}) {
    access.reset_login(world.client, name);
    EXPECT_EQ(world.client.authenticated, name == std::string("app")) << name;
  }
}

TEST_F(Logins, GuessesAreSlowedDownForTheirAddressAlone) {
  const auto is_paused_after_guess = [&](std::string address) {
    world.client.address = std::move(address);
    EXPECT_FALSE(logs_in("app", "guess of " + world.client.address));
    return std::exchange(world.client.guesses_passwords, false);
  };
  world.client.address = "[2001:db8::1]:5000";
  use_up_guesses();
  EXPECT_TRUE(is_paused_after_guess("[2001:db8::2]:5001"));
  EXPECT_FALSE(is_paused_after_guess("[2001:db8:0:1::1]:5000"));
  world.host.monotonic_us_field += GuessLimiter::kIntervalUs;
  EXPECT_FALSE(is_paused_after_guess("[2001:db8::3]:5000"));
  EXPECT_TRUE(is_paused_after_guess("[2001:db8::4]:5000"));
}

TEST_F(Logins, OnlyTheWrongPasswordsOfItsOwnConnectionRefuseARightOne) {
  set_user("app", "on >right");
  use_up_guesses();
  EXPECT_FALSE(logs_in("app", "one more"));
  EXPECT_THAT(world.run({"AUTH", "app", "right"}), HasSubstr("too many failed login attempts"));
  world.client.guesses_passwords = false;  // as on another connection from that address
  EXPECT_TRUE(logs_in("app", "right"));
}

TEST_F(Logins, AnOutdatedPasswordLocksNobodyOut) {
  set_user("app", "on >right");
  for (int i = 0; i < 1000; ++i) ASSERT_FALSE(logs_in("app", "outdated"));
  EXPECT_TRUE(logs_in("app", "right"));
}

TEST_F(Logins, AConnectionThatRepeatsAWrongPasswordIsPaused) {
  world.client.authenticated = false;
  world.client.commands = GuessLimiter::kBurst + 1;
  EXPECT_FALSE(logs_in("app", "outdated"));
  EXPECT_TRUE(world.client.guesses_passwords);
}

TEST_F(Logins, FailureEventsAreRateLimitedAndOmitTheInput) {
  std::vector<std::string> events;
  access.audit().set_sink(
      [&](Severity, const Audit::Record& record) { events.push_back(record.text); });
  set_user("app", "on >right");
  logs_in("a password in the wrong place", "x");
  for (int i = 0; i < 5; ++i) logs_in("app", "wrong");
  access.audit().tick(world.host.monotonic_us_field + Audit::kFailureIntervalUs);
  EXPECT_THAT(events, ElementsAre("Client 127.0.0.1:50007 failed to log in as an unknown user.",
                                  HasSubstr("as app (the latest of 5 failed logins")));
}

TEST_F(Logins, EveryAuditedRaftCommandIsASentenceInTheEventsAndVerbatimInTheLog) {
  const CommandTable& table = CommandTable::instance();
  for (const CommandSpec& spec : table.by_id()) {
    const std::string_view name = table.full_name(spec);
    if (!spec.audited || !name.starts_with("raft.")) continue;
    std::vector<std::string_view> words = {name.substr(0, name.find('|'))};
    if (name.contains('|')) words.emplace_back(spec.name);
    words.resize(static_cast<size_t>(std::abs(spec.arity)), "{9}\n");
    for (int options = 0; options < 3; ++options, words.emplace_back("FORCE")) {
      const Audit::Record record = Audit::describe(world.client, words);
      EXPECT_TRUE(record.text.contains(words[0])) << record.text;
      EXPECT_FALSE(record.summary.contains("raft.") || record.summary.contains('\n'))
          << record.summary;
      EXPECT_TRUE(options < 2 || record.summary.ends_with("FORCE).")) << record.summary;
    }
  }
}

// A new administrative command must be audited, or be added here.
TEST(AuditedCommands, AreAllAdministrativeOnesThatControlSomething) {
  const std::string harmless =
      // They only show something, or fail.
      " acl|getuser acl|users acl|list acl|dryrun client|list config|get lastsave latency|latest"
      " latency|history latency|graph latency|doctor latency|histogram slowlog|get slowlog|len"
      " pfselftest replicaof slaveof raft.events raft.findings raft.import|state raft.members|list"
      " raft.session|list raft.snapshot|info raft.upgrade|status raft.shard|state"
      " raft.shard|offer raft.shard|verify raft.changes|list"
      // No client can run these.
      " raft.shard|cleaned raft.shard|adopted raft.shard|replaced raft.changes|dropped"
      " raft.proxy|record"
      // Routine work, or writes of keys.
      " bgrewriteaof bgsave save client|no-evict replconf pfdebug raft.backup|done raft.evict"
      " raft.import|apply raft.backup|digest raft.backup|verified"
      " raft.proxy|leader raft.proxy|renew raft.proxy|attach"
      // Their handlers decide what to record.
      " acl|setuser acl|deluser acl|load acl|log raft.backup|log raft.snapshot|read ";
  const CommandTable& table = CommandTable::instance();
  for (const CommandSpec& spec : table.by_id()) {
    const std::string name(table.full_name(spec));
    const bool foreign = name.starts_with("cluster|") || name.starts_with("module|");
    if ((spec.flags & kAdmin) == 0 || foreign) continue;
    EXPECT_NE(spec.audited, harmless.contains(" " + name + " ")) << name;
  }
}

// A follower ends if it can't read what its leader has encoded.
TEST(UserEncoding, ReadsBackWhateverTheRulesWere) {
  const std::vector<std::string_view> parts = {
      "on",     "nopass", ">a b",  "(",    ")",     "~",       "%R~", "%w~", "&",
      "*",      "a",      " ",     "\n",   "+",     "-",       "|",   "get", "select",
      "client", "list",   "@read", "@all", "reset", "allkeys", "[",   "\\"};
  std::minstd_rand random(1);
  User user("name", 7);
  size_t accepted = 0;
  for (int i = 0; i < 30'000; ++i) {
    std::vector<std::string> words(1 + random() % 2);
    for (std::string& word : words) {
      for (size_t n = random() % 5; n > 0; --n) word += parts[random() % parts.size()];
    }
    User changed = user;
    if (!changed.apply(std::vector<std::string_view>(words.begin(), words.end()))) continue;
    const auto decoded = User::decode("name", changed.encode());
    ASSERT_TRUE(decoded) << changed.encode();
    ASSERT_EQ(decoded->encode(), changed.encode());
    user = ++accepted % 20 == 0 ? User("name", 7) : changed;
  }
  EXPECT_GT(accepted, 1000u);
}

}  // namespace
}  // namespace raftkv::server::acl
