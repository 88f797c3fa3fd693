// Every command gives the events that the difference of the dataset calls for.
#include <set>

#include "tests/support/command_calls.h"
#include "tests/support/dataset_state.h"
#include "tests/unit/server/changes/changes_kit.h"

namespace raftkv::test {
namespace {

constexpr size_t kValueLimit = 600;

// A node with the keys that one call needs.
class CallWorld {
 public:
  CallWorld(std::string_view call, int size) {
    for (const std::string& create : calls_that_create_keys(size, call)) client.send(create);
    node.pass_ms(30);
    client.call("DEL due");
    std::istringstream in{std::string(call)};
    for (std::string word; in >> word;) {
      if (word == "LONG" || word == "HUGE") word.assign(word == "LONG" ? 500 : 70'000, 'w');
      words_.push_back(word.starts_with("DUMP:") ? strings("DUMP " + word.substr(5)).at(0) : word);
    }
    args_.assign(words_.begin(), words_.end());
  }

  const server::CommandSpec& spec() const {
    return *server::CommandTable::instance().resolve(args_);
  }
  std::set<std::string> keys() const {
    std::set<std::string> all;
    server::for_each_key(spec(), args_, [&all](std::string_view key) { all.emplace(key); });
    return all;
  }
  // The call may block, so it has its own connection.
  std::string run() {
    Client caller(node);
    caller.session().execute(args_);
    node.settle();
    return caller.take();
  }
  void watch() { client.call(fmt::format("RAFT.CHANGES SET changes VALUES {}", kValueLimit)); }
  DatasetState state() { return state_of(node.replica().state().databases()); }

  // What ordinary reads say that an event about `key` must contain after `left`.
  std::string describe(const std::string& key) {
    const std::string type = line("TYPE " + key);
    if (type == "none") return "";
    std::string text = " type " + type;
    if (const std::string time = line("PEXPIRETIME " + key); time != "-1")
      text += " expires " + time;
    const Words parts = strings((type == "hash"     ? "HGETALL "
                                 : type == "string" ? "GET "
                                                    : "JSON.GET ") +
                                key);
    size_t bytes = 0;
    for (const std::string& part : parts) bytes += part.size();
    if (parts.empty() || bytes > kValueLimit) return text + " omitted 1";
    if (type != "hash") return text + " value " + parts[0];
    for (size_t i = 0; i < parts.size(); i += 2)
      text += fmt::format(" f:{} {}", parts[i], parts[i + 1]);
    return text;
  }

  OneNode node;
  Client client{node};

 private:
  std::string line(const std::string& command) {
    const std::string reply = client.call(command);
    return reply.substr(1, reply.size() - 3);
  }
  // The bulk strings of a reply.
  Words strings(const std::string& command) {
    const std::string reply = client.call(command);
    Words all;
    for (size_t at = reply.find('$'); at < reply.size(); at += all.back().size() + 2) {
      const size_t length = std::stoul(reply.substr(at + 1, 20));
      at = reply.find('\n', at) + 1;
      all.push_back(reply.substr(at, length));
    }
    return all;
  }

  Words words_;
  std::vector<std::string_view> args_;
};

std::vector<std::string_view> calls_that_write_keys() {
  std::vector<std::string_view> calls;
  for (const std::string_view list : {kCallsOfAllCommands, kCallsWithoutEffect}) {
    for (const std::string_view call : calls_in(list)) {
      const CallWorld world(call, 3);
      if (world.spec().is_write() && !world.keys().empty()) calls.push_back(call);
    }
  }
  return calls;
}

// These change only consumer groups, the settings of a stream, or an encoding.
bool changes_no_value(std::string_view call) {
  const Words silent = {"XACK ", "XNACK", "XREADGROUP", "CLAIM", "XGROUP", "XCFGSET", "PFDEBUG"};
  return !call.contains("MKSTREAM") &&
         std::ranges::any_of(silent, [call](const auto& name) { return call.contains(name); });
}

std::string key_in(const std::string& event) {
  const size_t begin = event.find(" key ") + 5;
  return event.substr(begin, event.find(' ', begin) - begin);
}

TEST(ChangesOfEachCommand, EachChangedKeyHasOneEventWithItsFinalValue) {
  size_t checked = 0;
  for (const std::string_view call : calls_that_write_keys()) {
    for (const int size : {3, 600}) {
      SCOPED_TRACE(call);
      CallWorld world(call, size);
      world.watch();
      DatasetState before = world.state();
      world.run();
      DatasetState after = world.state();
      const Words events = events_of(world.node, 1);
      std::set<std::string> reported;
      for (size_t i = 0; i < events.size(); ++i, ++checked) {
        const std::string key = key_in(events[i]);
        EXPECT_TRUE(world.keys().contains(key) && reported.insert(key).second) << key;
        const std::string value = world.describe(key);
        const char* op = !value.empty() ? "put" : call.contains("EVICT") ? "evicted" : "del";
        EXPECT_EQ(events[i], fmt::format("{} op {} key {} left {}{}", i + 2, op, key,
                                         events.size() - 1 - i, value));
      }
      EXPECT_TRUE(events.empty() || !changes_no_value(call));
      for (const auto& [key, state] : before) after.try_emplace(key);
      for (const auto& [key, state] : after) {
        if (key.first != 0 || key.second == "changes" || state == before[key]) continue;
        EXPECT_TRUE(reported.contains(key.second) || changes_no_value(call)) << key.second;
      }
    }
  }
  EXPECT_GT(checked, 400U);
}

TEST(ChangesOfEachCommand, ADueKeyGivesOneExpiredEventBeforeAnyOther) {
  size_t checked = 0;
  for (const std::string_view call : calls_that_write_keys()) {
    for (const std::string& key : CallWorld(call, 3).keys()) {
      SCOPED_TRACE(fmt::format("{}, with {} due", call, key));
      CallWorld world(call, 3);
      world.client.call("SETNX " + key + " old");
      ASSERT_EQ(world.client.call("PEXPIRE " + key + " 500"), ":1\r\n");
      const std::string value = world.describe(key);
      world.watch();
      world.node.pass_ms(500);
      world.run();
      Words events = events_of(world.node, 1);
      std::erase_if(events, [&key](const std::string& event) { return key_in(event) != key; });
      ASSERT_THAT(events, Contains(HasSubstr(" op expired ")).Times(1));
      EXPECT_THAT(events.front(),
                  testing::AllOf(HasSubstr(" op expired "), testing::EndsWith(value)));
      checked += events.size() - 1;
    }
  }
  EXPECT_GT(checked, 80U) << "the commands run before active expiry, and write the key again";
}

TEST(ChangesOfEachCommand, NoCommandForgesEventsOrReplacesTheStream) {
  size_t refused = 0;
  for (const std::string_view call : calls_that_write_keys()) {
    for (const std::string& key : CallWorld(call, 3).keys()) {
      SCOPED_TRACE(fmt::format("{}, with the change stream {}", call, key));
      CallWorld world(call, 3);
      world.client.call("DEL " + key);
      ASSERT_EQ(world.client.call("RAFT.CHANGES SET " + key + " PREFIX watched"), kOk);
      world.client.call("XGROUP CREATE " + key + " g $");
      const DatasetState before = world.state();
      if (world.run().contains("is a change stream")) {
        EXPECT_EQ(world.state(), before);
        ++refused;
      }
      world.client.call("SET watched v");
      EXPECT_EQ(world.client.call("TTL " + key), ":-1\r\n");
      Words expected = {"1 op start", "2 op put key watched left 0 type string"};
      if (call.contains("MAXLEN 0")) expected.erase(expected.begin());
      EXPECT_EQ(events_of(world.node, 0, key), expected);
    }
  }
  EXPECT_GT(refused, 40U);
}

}  // namespace
}  // namespace raftkv::test
