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
  constexpr const char* kRefusal = "-ERR the reply would have more than 32 MB of repeated";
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

TEST_F(LongReplies, OfWhatCommandsAreAreLimited) {
  std::string names;
  for (int i = 0; i < 10'001; ++i) names += " set";
  EXPECT_THAT(client.call("COMMAND DOCS" + names), StartsWith("-ERR COMMAND describes 10000"));
  EXPECT_THAT(client.call("COMMAND INFO" + names), StartsWith("-ERR COMMAND describes 10000"));
}

// For example an EXEC with many HGETALL. Writes still take effect, because they also do on the
// nodes that make no reply.
TEST_F(LongReplies, EndWhereNoMemoryWouldHoldThem) {
  client.call("RPUSH l 1 2 3");
  server::StateMachine& state = node.replica().state();
  resp::ReplyBuffer out;
  // Memory that is reserved but never written costs nothing.
  const auto keep = [](size_t bytes) { return [bytes](char*, size_t) { return bytes; }; };
  constexpr size_t kGigabyte = size_t{1} << 30;
  out.text().resize_and_overwrite(kGigabyte + kMegabyte, keep(kGigabyte + 1));
  resp::ReplyWriter reply(out);
  const auto call = [&](const std::vector<std::string_view>& words) {
    const size_t before = out.text().size();
    const server::CommandSpec& spec = *server::CommandTable::instance().resolve(words);
    if (spec.is_write()) {
      state.run_write(spec, words, 0, reply);
    } else {
      EXPECT_TRUE(state.run_read(spec, words, 0, data::Clock::at(state.log_time_ms()), reply));
    }
    return out.text().substr(before);
  };
  EXPECT_THAT(call({"LRANGE", "l", "0", "-1"}), StartsWith("-ERR the replies before this one"));
  EXPECT_THAT(call({"LPOP", "l", "2"}), StartsWith("-REPLYGONE the command was executed"));
  out.text().clear();
  EXPECT_EQ(call({"LRANGE", "l", "0", "-1"}), "*1\r\n$1\r\n3\r\n");
}

}  // namespace
}  // namespace raftkv
