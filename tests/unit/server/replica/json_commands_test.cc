// What external replicas get for writes to JSON documents.
#include <gtest/gtest.h>

#include "resp/request_parser.h"
#include "server/replica/effects/write_recorder.h"
#include "tests/support/json_calls.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::server {
namespace {

using SentCommands = std::vector<std::vector<std::string>>;

SentCommands commands_sent_for(test::DataWorld& world, const std::vector<std::string>& words,
                               size_t allowance = SIZE_MAX) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  const CommandSpec& spec = *CommandTable::instance().resolve(args);
  resp::ReplyBuffer bytes;
  resp::ReplyWriter reply(bytes);
  DataContext context{world.databases, 0, data::Clock::at(world.now), args, reply};
  WriteRecorder recorder;
  MemoryCeiling ceiling(allowance);
  context.listener = recorder.begin(spec.propagation, nullptr, 0, &ceiling);
  EXPECT_TRUE(ceiling.guard([&] { spec.data(context); }));
  recorder.end(&context);
  EXPECT_FALSE(ceiling.exceeded());
  const std::string stream = recorder.out().take().bytes;
  SentCommands commands;
  resp::RequestParser parser;
  for (std::string_view rest = stream; parser.parse(rest) == resp::ParseStatus::kRequest;
       rest.remove_prefix(parser.consumed())) {
    const std::string_view name = parser.args()[0];
    if (name != "SELECT" && name != "MULTI" && name != "EXEC")
      commands.emplace_back(parser.args().begin(), parser.args().end());
  }
  return commands;
}

TEST(JsonForReplicas, OnlyTheChangedValuesAreSentWithDefinitePaths) {
  test::DataWorld world;
  world.run(R"(JSON.SET k $ {"a":[{"n":1},{"n":2}],"b":0})");
  EXPECT_EQ(commands_sent_for(world, {"JSON.NUMINCRBY", "k", "$..[?@.n>1].n", "5"}),
            (SentCommands{{"JSON.SET", "k", R"($["a"][1]["n"])", "7"}}));
  EXPECT_EQ(commands_sent_for(world, {"JSON.ARRAPPEND", "k", "a", "3"}),
            (SentCommands{{"JSON.ARRAPPEND", "k", R"($["a"])", "3"}}));
}

TEST(JsonForReplicas, AContainerIsSentIfThatIsShorterOrANameIsNotPortable) {
  test::DataWorld world;
  world.run(R"(JSON.SET k $ {"a":{"":1},"b":[1,2,3]})");
  EXPECT_EQ(commands_sent_for(world, {"JSON.NUMINCRBY", "k", "$.a.*", "1"}),
            (SentCommands{{"JSON.SET", "k", R"($["a"])", R"({"":2})"}}));
  EXPECT_EQ(commands_sent_for(world, {"JSON.NUMINCRBY", "k", "$.b.*", "1"}),
            (SentCommands{{"JSON.SET", "k", R"($["b"])", "[2,3,4]"}}));
}

TEST(JsonForReplicas, TheRecordingIsNotChargedToTheWrite) {
  test::DataWorld world;
  world.call({"JSON.SET", "k", "$", R"({"":1,"large":")" + std::string(4'000'000, 'x') + "\"}"});
  EXPECT_EQ(commands_sent_for(world, {"JSON.NUMINCRBY", "k", "$['']", "1"}, 1'000'000).size(), 1U);
}

TEST(JsonForReplicas, AReplicaGetsTheSameDocumentWithoutErrors) {
  test::DataWorld leader;
  test::DataWorld replica;
  test::JsonCalls calls(2, std::string(500, 'x'));
  for (int i = 0; i < 10'000; ++i) {
    const std::vector<std::string> call = calls.write();
    for (const std::vector<std::string>& command : commands_sent_for(leader, call))
      ASSERT_FALSE(replica.call(command).starts_with('-')) << testing::PrintToString(command);
    ASSERT_EQ(replica.digest(), leader.digest()) << testing::PrintToString(call);
  }
}

}  // namespace
}  // namespace raftkv::server
