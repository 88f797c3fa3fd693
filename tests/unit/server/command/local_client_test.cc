#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>

#include "tests/support/cpu_time.h"
#include "tests/support/run_local.h"

namespace raftkv::server {
namespace {

using test::LocalWorld;
using test::reply_body;
using testing::ElementsAre;
using testing::IsEmpty;

// A world with the clients 3, 7 and 9. Client 7 sends the commands.
struct ClientWorld : LocalWorld {
  ClientWorld() {
    for (const uint64_t id : {3, 9}) {
      ClientState other;
      other.id = id;
      other.address = "127.0.0.1:5000" + std::to_string(id);
      other.local_address = "127.0.0.1:7001";
      host.clients_field[id] = other;
    }
  }

  std::vector<uint64_t> listed(const std::vector<std::string_view>& words) {
    std::vector<uint64_t> ids;
    std::istringstream lines(reply_body(run(words)));
    for (std::string line; std::getline(lines, line);) ids.push_back(std::stoull(line.substr(3)));
    return ids;
  }
};

TEST(Client, ReturnsItsId) {
  LocalWorld world;
  EXPECT_EQ(world.run({"CLIENT", "ID"}), ":7\r\n");
}

TEST(ClientSetname, GivesAndTakesAName) {
  LocalWorld world;
  EXPECT_EQ(world.run({"CLIENT", "GETNAME"}), "$-1\r\n");
  EXPECT_EQ(world.run({"CLIENT", "SETNAME", "web-1"}), "+OK\r\n");
  EXPECT_EQ(world.run({"CLIENT", "GETNAME"}), "$5\r\nweb-1\r\n");
  EXPECT_EQ(world.run({"CLIENT", "SETNAME", "a\nb"}),
            "-ERR Client names cannot contain spaces, newlines or special characters.\r\n");
  EXPECT_EQ(world.run({"CLIENT", "GETNAME"}), "$5\r\nweb-1\r\n");
  EXPECT_EQ(world.run({"CLIENT", "SETNAME", ""}), "+OK\r\n");
  EXPECT_EQ(world.run({"CLIENT", "GETNAME"}), "$-1\r\n");
}

TEST(ClientSetinfo, KeepsWhatTheLibrarySays) {
  LocalWorld world;
  EXPECT_EQ(world.run({"CLIENT", "SETINFO", "LIB-NAME", "redis-py"}), "+OK\r\n");
  EXPECT_EQ(world.run({"CLIENT", "SETINFO", "lib-ver", "5.0"}), "+OK\r\n");
  EXPECT_EQ(world.client.library_name, "redis-py");
  EXPECT_EQ(world.client.library_version, "5.0");
  EXPECT_EQ(world.run({"CLIENT", "SETINFO", "lib-os", "x"}),
            "-ERR Unrecognized option 'lib-os'\r\n");
  EXPECT_EQ(world.run({"CLIENT", "SETINFO", "lib-ver", "a b"}),
            "-ERR lib-ver cannot contain spaces, newlines or special characters.\r\n");
}

TEST(ClientInfo, ShowsTheConnectionInRedisFields) {
  LocalWorld world;
  world.client.name = "me";
  world.client.library_name = "lib";
  const std::string line = reply_body(world.run({"CLIENT", "INFO"}));
  EXPECT_TRUE(
      line.starts_with("id=7 addr=127.0.0.1:50007 laddr=127.0.0.1:7001 fd=12 name=me "
                       "age=90 idle=3 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 "))
      << line;
  EXPECT_NE(line.find(" cmd=ping user=default redir=-1 resp=2 lib-name=lib lib-ver= "),
            std::string::npos)
      << line;
  EXPECT_TRUE(line.ends_with("\n"));
}

TEST(ClientInfo, FlagsSayWhatAConnectionIsIn) {
  LocalWorld world;
  world.client.readonly = true;
  EXPECT_NE(world.run({"CLIENT", "INFO"}).find(" flags=r "), std::string::npos);
  world.client.multi_queued = 0;
  EXPECT_NE(world.run({"CLIENT", "INFO"}).find(" flags=xr "), std::string::npos);
}

TEST(ClientList, ShowsAllOrThoseAskedFor) {
  ClientWorld world;
  EXPECT_THAT(world.listed({"CLIENT", "LIST"}), ElementsAre(3, 7, 9));
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "TYPE", "normal"}), ElementsAre(3, 7, 9));
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "TYPE", "PUBSUB"}), IsEmpty());
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "TYPE", "slave"}), IsEmpty());
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "ID", "9", "3", "55", "9"}), ElementsAre(9, 3));
  EXPECT_EQ(world.run({"CLIENT", "LIST", "TYPE", "x"}), "-ERR Unknown client type 'x'\r\n");
  EXPECT_EQ(world.run({"CLIENT", "LIST", "ID", "x"}), "-ERR Invalid client ID\r\n");
  EXPECT_EQ(world.run({"CLIENT", "LIST", "ID"}), "-ERR syntax error\r\n");
  EXPECT_EQ(world.run({"CLIENT", "LIST", "TYPE", "normal", "x"}), "-ERR syntax error\r\n");
}

TEST(ClientList, TakesTheFiltersOfValkeyAndTheirNegations) {
  ClientWorld world;
  ClientState& three = world.host.clients_field[3];
  three.name = "web";
  three.library_name = "jedis";
  three.library_version = "5";
  three.address = "[::1]:50003";
  three.local_address = "[::1]:7001";
  three.database = 2;
  three.no_evict = three.no_touch = three.follows_redirects = true;
  world.host.clients_field[9].no_evict = true;
  const std::map<std::string, std::string> filters = {
      {"ID", "3"},      {"NAME", "web"}, {"LIB-NAME", "jedis"},   {"LIB-VER", "5"},
      {"IP", "::1"},    {"DB", "2"},     {"ADDR", "[::1]:50003"}, {"LADDR", "[::1]:7001"},
      {"FLAGS", "TeT"}, {"CAPA", "r"}};
  for (const auto& [name, value] : filters) {
    EXPECT_THAT(world.listed({"CLIENT", "LIST", name, value}), ElementsAre(3)) << name;
    EXPECT_THAT(world.listed({"CLIENT", "LIST", "not-" + name, value}), ElementsAre(7, 9)) << name;
  }
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "ID", "9", "7", "3", "SKIPME", "yes"}),
              ElementsAre(9, 3));
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "NAME", "x", "NAME", "web"}), ElementsAre(3));
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "NOT-USER", "default"}), IsEmpty());
  // Client 7 is 90 s old, and idle for 3 s.
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "MAXAGE", "90", "IDLE", "3"}), ElementsAre(3, 7, 9));
  EXPECT_THAT(world.listed({"CLIENT", "LIST", "IDLE", "4"}), ElementsAre(3, 9));
  EXPECT_EQ(world.run({"CLIENT", "KILL", "MAXAGE", "91", "NOT-ID", "3", "SKIPME", "no"}), ":1\r\n");
  EXPECT_THAT(world.host.killed_field, ElementsAre(9));
}

// The errors are those of Valkey 9.1.
TEST(ClientList, RefusesWrongFilters) {
  ClientWorld world;
  const std::vector<std::array<std::string, 3>> calls = {
      {"MAXAGE", "0", "maxage should be greater than 0"},
      {"IDLE", "x", "idle is not an integer or out of range"},
      {"FLAGS", "Q", "Unknown flags found in the provided filter: Q"},
      {"NOT-CAPA", "x", "Unknown capa found in the NOT-CAPA filter: x"},
      {"DB", "x", "DB is not an integer or out of range"},
      {"NOT-DB", "16", "NOT-DB number should be between 0 and 15"},
      {"NOT-IDLE", "1", "syntax error"}};
  for (const auto& [name, value, error] : calls) {
    EXPECT_EQ(world.run({"CLIENT", "LIST", name, value}), "-ERR " + error + "\r\n");
  }
}

TEST(ClientList, OfManyNamesTakesNoLongerThanOfAllClients) {
  ClientWorld world;
  std::vector<std::string> names;
  for (uint64_t id = 60'000; id > 9; --id) {
    world.host.clients_field[id].id = id;
    names.push_back(std::to_string(id));
  }
  std::vector<std::string_view> words = {"CLIENT", "LIST", "ID"};
  words.insert(words.end(), names.begin(), names.end());
  const double all_ms = test::cpu_ms([&] { world.run({"CLIENT", "LIST"}); });
  EXPECT_LT(test::cpu_ms([&] { world.run(words); }), 5 * all_ms);
}

TEST(ClientList, IsVerbatimInResp3) {
  LocalWorld world;
  world.client.protocol = resp::Protocol::kResp3;
  EXPECT_TRUE(world.run({"CLIENT", "LIST"}).starts_with("="));
}

TEST(ClientKill, ByAddressClosesExactlyThatOne) {
  ClientWorld world;
  EXPECT_EQ(world.run({"CLIENT", "KILL", "127.0.0.1:50009"}), "+OK\r\n");
  EXPECT_THAT(world.host.killed_field, ElementsAre(9));
  EXPECT_EQ(world.run({"CLIENT", "KILL", "127.0.0.1:50009"}), "-ERR No such client\r\n");
}

TEST(ClientKill, TheOldFormMayCloseItself) {
  ClientWorld world;
  EXPECT_EQ(world.run({"CLIENT", "KILL", "127.0.0.1:50007"}), "+OK\r\n");
  EXPECT_TRUE(world.client.close_after_reply);
  EXPECT_THAT(world.host.killed_field, IsEmpty());
}

TEST(ClientKill, FiltersMustAllHold) {
  ClientWorld world;
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "9", "ADDR", "127.0.0.1:50003"}), ":0\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "TYPE", "pubsub"}), ":0\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "9", "USER", "default"}), ":1\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "LADDR", "127.0.0.1:7001"}), ":1\r\n");
  EXPECT_THAT(world.host.killed_field, ElementsAre(9, 3));
}

TEST(ClientKill, SparesTheCallerByDefault) {
  ClientWorld world;
  EXPECT_EQ(world.run({"CLIENT", "KILL", "TYPE", "normal"}), ":2\r\n");
  EXPECT_FALSE(world.client.close_after_reply);
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "7"}), ":0\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "7", "SKIPME", "no"}), ":1\r\n");
  EXPECT_TRUE(world.client.close_after_reply);
}

TEST(ClientKill, RefusesWhatItDoesNotUnderstandBeforeItClosesAnybody) {
  ClientWorld world;
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "0"}),
            "-ERR client-id should be greater than 0\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "9", "TYPE", "x"}),
            "-ERR Unknown client type 'x'\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "USER", "bob"}), "-ERR No such user 'bob'\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "SKIPME", "maybe"}), "-ERR syntax error\r\n");
  EXPECT_EQ(world.run({"CLIENT", "KILL", "ID", "9", "ADDR"}), "-ERR syntax error\r\n");
  EXPECT_THAT(world.host.killed_field, IsEmpty());
}

TEST(ClientReply, OffAndSkipAreSilent) {
  LocalWorld world;
  EXPECT_EQ(world.run({"CLIENT", "REPLY", "SKIP"}), "");
  EXPECT_EQ(world.client.reply_mode, ReplyMode::kSkipNext);
  EXPECT_EQ(world.run({"CLIENT", "REPLY", "OFF"}), "");
  EXPECT_EQ(world.client.reply_mode, ReplyMode::kOff);
  EXPECT_EQ(world.run({"CLIENT", "REPLY", "SKIP"}), "");
  EXPECT_EQ(world.client.reply_mode, ReplyMode::kOff) << "SKIP must not turn replies on";
  EXPECT_EQ(world.run({"CLIENT", "REPLY", "ON"}), "+OK\r\n");
  EXPECT_EQ(world.client.reply_mode, ReplyMode::kOn);
  EXPECT_EQ(world.run({"CLIENT", "REPLY", "x"}), "-ERR syntax error\r\n");
}

TEST(ClientSwitches, AreOnOrOff) {
  LocalWorld world;
  EXPECT_EQ(world.run({"CLIENT", "NO-EVICT", "ON"}), "+OK\r\n");
  EXPECT_TRUE(world.client.no_evict);
  EXPECT_EQ(world.run({"CLIENT", "NO-EVICT", "off"}), "+OK\r\n");
  EXPECT_FALSE(world.client.no_evict);
  EXPECT_EQ(world.run({"CLIENT", "NO-TOUCH", "on"}), "+OK\r\n");
  EXPECT_TRUE(world.client.no_touch);
  EXPECT_EQ(world.run({"CLIENT", "NO-TOUCH", "x"}), "-ERR syntax error\r\n");
}

TEST(ClientHelp, NamesEverySubcommand) {
  LocalWorld world;
  const std::string help = world.run({"CLIENT", "HELP"});
  EXPECT_TRUE(
      help.starts_with("*39\r\n+CLIENT <subcommand> [<arg> [value] [opt] ...]. "
                       "Subcommands are:\r\n"))
      << help;
  EXPECT_NE(help.find("+SETNAME <connection-name>\r\n"), std::string::npos) << help;
  EXPECT_NE(help.find("+REPLY ON|OFF|SKIP\r\n"), std::string::npos) << help;
  EXPECT_NE(help.find("+LIST [ID <client-id> [...]] [TYPE NORMAL|MASTER|SLAVE|REPLICA|PUBSUB] ["),
            std::string::npos)
      << help;
}

TEST(Client, RefusesWhatItDoesNotHave) {
  LocalWorld world;
  EXPECT_EQ(world.run({"CLIENT", "MAINT_NOTIFICATIONS", "ON"}),
            "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP.\r\n");
}

}  // namespace
}  // namespace raftkv::server
