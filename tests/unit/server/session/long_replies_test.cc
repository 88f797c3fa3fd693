// Short commands can ask for replies that need more memory than any node has.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::StartsWith;

constexpr size_t kMegabyte = 1'000'000;

class LongReplies : public testing::Test {
 protected:
  OneNode node;
  Client client{node};
};

TEST_F(LongReplies, MayNotRepeatAValueForEver) {
  const std::string value(kMegabyte, 'x');
  client.call("HSET h f " + value);
  constexpr const char* kRefusal = "-ERR reply would contain more than 32 MB of repeated";
  EXPECT_THAT(client.call("HRANDFIELD h -1000000 WITHVALUES"), StartsWith(kRefusal));
  std::string fields;
  for (int i = 0; i < 1000; ++i) fields += " f";
  EXPECT_THAT(client.call("HMGET h" + fields), StartsWith(kRefusal));
  client.call("SET k " + std::string(2000, 'x'));  // short values are copied, not held
  std::string keys;
  for (int i = 0; i < 20'000; ++i) keys += " k";
  EXPECT_THAT(client.call("MGET" + keys), StartsWith(kRefusal));
  EXPECT_GT(client.call("HRANDFIELD h -3 WITHVALUES").size(), 3 * kMegabyte);
}

// The content of a key is returned completely, however much it is.
TEST_F(LongReplies, MayHaveAllThatAKeyHolds) {
  std::string fields;
  for (int i = 0; i < 40; ++i) {
    const std::string field = " f" + std::to_string(i);
    client.call("HSET h" + field + " " + std::string(kMegabyte, 'x'));
    fields += field;
  }
  EXPECT_GT(client.call("HMGET h" + fields).size(), 40 * kMegabyte);
}

TEST_F(LongReplies, OfCommandDocsAndCommandInfoAreLimited) {
  std::string names;
  for (int i = 0; i < 10'001; ++i) names += " set";
  EXPECT_THAT(client.call("COMMAND DOCS" + names), StartsWith("-ERR too many command names"));
  EXPECT_THAT(client.call("COMMAND INFO" + names), StartsWith("-ERR too many command names"));
}

TEST(LongRepliesOfATransaction, AreStoppedByTheMemoryCeiling) {
  server::ReplicaOptions options;
  options.maxmemory = 8 * kMegabyte;
  OneNode node(options);
  Client client(node);
  std::string push = "RPUSH l";
  for (int i = 0; i < 1000; ++i) push += " " + std::string(1000, 'x');
  client.call(push);
  client.call("MULTI");
  client.call("LPOP l");
  for (int i = 0; i < 200; ++i) client.call("LRANGE l 0 -1");
  EXPECT_THAT(client.call("EXEC").substr(0, 100),
              StartsWith("-EXECABORT Transaction discarded because of: OOM "));
  EXPECT_EQ(client.call("LLEN l"), ":1000\r\n");
}

}  // namespace
}  // namespace raftkv
