// A leader executes all write commands, with arguments according to the documentation of each
// command, and numbers near which sums and products overflow. Some of them are stopped and undone,
// and now and then the leader is deposed with writes in flight. A follower that replays its log
// must have the same data, and the process must not end.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <iostream>
#include <random>

#include "base/memory_ceiling.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/support/heap_check.h"
#include "tests/support/json_calls.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv::server {
namespace {

struct Callable {
  const CommandSpec* spec = nullptr;
  std::vector<std::string> name;  // one word or two
};

// FUNCTION RESTORE is in the log as the libraries that it loads. RAFT.IMPORT needs the token of
// an earlier call, RAFT.SHARD a topology, and RAFT.PROXY a link; these have tests of their own.
bool is_in_the_log(const CommandSpec& spec, std::string_view container) {
  if (container == "raft.import" || container == "raft.shard" || container == "raft.proxy")
    return false;
  return container != "function" || std::string_view(spec.name) != "restore";
}

std::vector<Callable> writes() {
  std::vector<Callable> all;
  for (const CommandSpec* spec : CommandTable::instance().all()) {
    if (spec->is_write() && spec->is_data()) all.push_back({spec, {spec->name}});
    for (const CommandSpec& subcommand : spec->subcommands) {
      if (!subcommand.is_write() || !is_in_the_log(subcommand, spec->name)) continue;
      all.push_back({&subcommand, {spec->name, subcommand.name}});
    }
  }
  return all;
}

// Makes the words of a call from the documentation of its arguments.
class CallWriter {
 public:
  explicit CallWriter(uint32_t seed) : random_(seed), json_(seed, std::string(300, 'j')) {}

  uint64_t below(uint64_t bound) { return random_() % bound; }

  std::string number() {
    if (below(4) == 0) return std::to_string(below(3));  // most commands accept these
    static const std::vector<std::string> kNumbers = [] {
      std::vector<std::string> numbers = {"0", "1", "-1", "2", "10", "1.5", "1e4930", "-inf"};
      const auto around = [&numbers](__int128 value) {
        for (const __int128 near : {value - 1, value, value + 1}) {
          // Values go up to a little more than 2^64, which no standard function can print.
          const bool negative = near < 0;
          const __int128 size = negative ? -near : near;
          const auto high = static_cast<uint64_t>(size / 1'000'000'000);
          const auto low = static_cast<uint64_t>(size % 1'000'000'000);
          std::string text = std::to_string(low);
          if (high != 0) text = std::to_string(high) + std::string(9 - text.size(), '0') + text;
          numbers.push_back((negative ? "-" : "") + text);
        }
      };
      const __int128 one = 1;
      for (const int bits : {31, 32, 63, 64}) {
        around(one << bits);
        around(-(one << bits));
        // Numbers that overflow when seconds or milliseconds are converted to smaller units.
        around((one << bits) / 1000);
        around((one << bits) / 1'000'000);
      }
      around((one << 63) - kStartMs);
      around(((one << 63) - kStartMs) / 1000);
      around(kStartMs);
      around(512 << 20);
      return numbers;
    }();
    return kNumbers[below(kNumbers.size())];
  }

  // Sessions that are open or were open.
  std::vector<std::string> sessions = {"1"};

  // Half of the commands of a family use one key, which only that family uses. So the key has the
  // right type.
  std::string key() {
    if (below(2) == 0) return std::string(family);
    return std::string(1, static_cast<char>('a' + below(5)));
  }
  std::string_view family;

  // Appends a call of `command` with its name.
  void write(const Callable& command, std::vector<std::string>& words) {
    family = command.spec->group;
    if (command.name.front() == "function" && command.name.back() == "load") {
      words.insert(words.end(), {"function", "load", "replace", library()});
      return;
    }
    words.insert(words.end(), command.name.begin(), command.name.end());
    write(command.spec->arguments, words);
  }

  void write(std::span<const ArgDoc> arguments, std::vector<std::string>& words) {
    for (const ArgDoc& argument : arguments) {
      if ((argument.flags & ArgDoc::kOptional) && below(2) == 0) continue;
      for (uint64_t times = argument.flags & ArgDoc::kMultiple ? 1 + below(3) : 1; times > 0;
           --times) {
        write(argument, words);
      }
    }
  }

  static constexpr int64_t kStartMs = 1'767'225'600'000;  // of a OneNode

 private:
  // The possible words for an argument that accepts only a few, by the argument's name.
  std::string_view known_word(std::string_view name) {
    static const std::map<std::string_view, std::vector<std::string_view>> kWords = {
        {"error_rate", {"0.01", "0.3", "1e-300", "5e-324"}},
        {"error", {"0.01", "0.3", "1e-300"}},
        {"iterator", {"1", "2", "3", "9", "600"}},
        {"data", {"a", "bc", "\xff\xff\xff\xff\xff\xff\xff\xff"}},
        {"operation", {"AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"}},
        {"pid", {"p", "q"}},
        {"iid", {"1", "2", "3"}},
        {"lowerbound", {"0", "-5", "0.5"}},
        {"upperbound", {"0", "100", "1e9"}},
        {"library-name", {"v", "l", "ll"}},
        {"script", {"return 1", "return 2", "return redis.call('INCR', 'a')"}},
        {"min-idle-time", {"0", "1", "9223372036854775807"}},
        {"encoding", {"u1", "i5", "u8", "i64"}},
        {"setting",
         {"notify-keyspace-events", "maxmemory-policy", "lfu-log-factor", "lfu-decay-time"}},
        {"setting-value", {"KEA", "Exn", "K$", "allkeys-lfu", "volatile-lru", "0", "3"}},
        {"subcommand", {"ENCODING", "DECODE", "GETREG", "TODENSE"}}};
    const auto found = kWords.find(name);
    return found == kWords.end() ? "" : found->second[below(found->second.size())];
  }

  void write(const ArgDoc& argument, std::vector<std::string>& words) {
    const ArgType type = argument.type;
    if (argument.token != nullptr) words.emplace_back(argument.token);
    if (type == ArgType::kPureToken) return;
    if (type == ArgType::kOneOf) {
      write(argument.children[below(argument.children.size())], words);
    } else if (std::string_view(argument.name) == "fields" && below(8) != 0) {
      write_fields(!argument.children.back().children.empty(), words);
    } else if (std::string_view(argument.name) == "ids" && below(8) != 0) {
      words.insert(words.end(), {"2", below(2) == 0 ? "1-1" : "2-1", name_in_stream("id")});
    } else if (type == ArgType::kBlock) {
      write(argument.children, words);
    } else if (std::string_view(argument.name) == "session") {
      words.push_back(sessions[below(sessions.size())]);
    } else if (std::string_view(argument.name) == "group") {
      words.emplace_back("g");
    } else if (std::string_view(argument.name) == "id" && below(2) == 0) {
      words.emplace_back(below(2) == 0 ? "0" : ">");
    } else if (std::string_view(argument.name) == "serialized-value") {
      words.push_back(below(4) == 0 ? "damaged" : dump());
    } else if (family == "json" && type == ArgType::kString) {
      words.push_back(std::string_view(argument.name) == "path" ? json_.path() : json_.value(3));
    } else if (type == ArgType::kKey) {
      words.push_back(key());
    } else if (std::string_view(argument.name) == "numkeys") {
      words.push_back(std::to_string(1 + below(3)));
    } else if (std::string name = name_in_stream(argument.name);
               type == ArgType::kString && name != "") {
      words.push_back(std::move(name));
    } else if (type == ArgType::kString && (std::string_view(argument.name) == "min" ||
                                            std::string_view(argument.name) == "max")) {
      words.push_back(below(2) == 0 ? (argument.name[1] == 'i' ? "-" : "+") : "[v");
    } else if (const auto word = known_word(argument.name); !word.empty()) {
      words.emplace_back(word);
    } else if (type == ArgType::kString) {
      words.push_back(below(3) == 0 ? number() : std::string(below(600), 'v'));
    } else {
      words.push_back(number());
    }
  }

  // Their number, and few different fields, so that calls find what other calls have set.
  void write_fields(bool with_values, std::vector<std::string>& words) {
    const uint64_t count = 1 + below(3);
    words.push_back(std::to_string(count));
    for (uint64_t i = 0; i < count; ++i) {
      words.push_back(std::to_string(below(3)));
      if (with_values) words.push_back(number());
    }
  }

  // The name of a group, a consumer or an entry. There are only a few, so that calls find what
  // other calls have created.
  std::string name_in_stream(std::string_view argument) {
    if (argument.starts_with("group")) return "g";
    if (argument.starts_with("consumer")) return below(2) == 0 ? "a" : "b";
    constexpr const char* kIds[] = {"1-1", "2-1", "3-*", "5", "0", "$", ">"};
    const bool id =
        argument == "id" || argument == "start" || argument == "threshold" || argument == "last-id";
    return id ? kIds[below(std::size(kIds))] : "";
  }

  std::string library() {
    const std::string name = below(2) == 0 ? "v" : std::string(1 + below(3), 'l');
    return "#!lua name=" + name + "\nredis.register_function('" + name + "', function() end)" +
           std::string(below(600), ' ');
  }

  std::string dump() {
    data::Keyspace keyspace(1);
    keyspace.set_string("k", below(2) == 0 ? number() : std::string(below(600), 'd'));
    if (below(3) == 0) {
      keyspace.erase("k");
      auto stream = keyspace.edit<data::Stream>("k");
      data::NewEntry entry(*stream);
      entry.add({"name", number()});
      stream->add({1, 1}, entry);
      stream->set_head({{1, 1}, {}, 1});
      stream->groups().create("g", {}, 0);
    }
    data::Clock clock;
    return storage::dump_value(data::share(*keyspace.find("k", clock))).str();
  }

  std::mt19937_64 random_;
  test::JsonCalls json_;
};

// A long run sets the environment variable (docs/internals/test-suites.md).
uint64_t twin_commands_min() {
  const char* given = std::getenv("RAFTKV_TWIN_COMMANDS");
  return given == nullptr ? 60'000 : std::stoull(given);
}

class Twins : public testing::Test {
 protected:
  using Words = std::vector<std::string>;

  static ReplicaOptions options_with(uint64_t hash_seed) {
    ReplicaOptions options;
    options.hash_seed = hash_seed;
    options.maxmemory = 8 << 20;
    options.once.table_bytes_max = 1 << 20;
    options.snapshots.limits.log_entries = 200;
    options.snapshots.limits.tail_entries = 100;
    options.snapshots.slice_us = 0;
    return options;
  }

  Words draw_call() {
    const Callable* command = nullptr;
    do {
      command = &commands[writer.below(commands.size())];
    } while (command->name[0].starts_with("flush") && writer.below(50) != 0);
    Words words;
    if (command->spec->wrapped_at != nullptr) {
      words = command->name;
      words.push_back(writer.sessions[writer.below(writer.sessions.size())]);
      words.push_back(std::to_string(1 + writer.below(200)));
      command = &commands[writer.below(commands.size())];
    }
    writer.write(*command, words);
    return words;
  }

  // A command, a script or a transaction. A client that blocks stays until its next turn comes.
  void send_item() {
    std::optional<test::Client>& client = clients[writer.below(clients.size())];
    if (!client || client->session().awaits_element() || client->may_resume_called() ||
        client->session().state().multi_queued >= 0) {
      client.emplace(leader);
    }
    const auto send = [&](const Words& words) {
      trace.push_back(words);
      client->session().execute(std::vector<std::string_view>(words.begin(), words.end()));
    };
    send({"SELECT", std::to_string(writer.below(4) == 0 ? writer.below(3) : 0)});
    const bool stops = writer.below(5) == 0;
    if (stops) MemoryCeiling::stop_at_check_point(1 + writer.below(1 + writer.below(12)));
    const uint64_t kind = writer.below(10);
    if (kind == 0) {
      send({"MULTI"});
      for (int i = 0; i < 3; ++i) send(draw_call());
      send({"EXEC"});
    } else if (kind == 1) {
      Words words = {"EVAL", "redis.pcall(unpack(ARGV)) return redis.pcall(unpack(ARGV))", "0"};
      std::ranges::move(draw_call(), std::back_inserter(words));
      send(words);
    } else {
      send(draw_call());
    }
    if (MemoryCeiling::stop_at_check_point(0) == 0 && stops) ++stopped;
    client->take();
    ++items;
  }

  // Several batches are in flight afterwards.
  void send_items() {
    for (uint64_t count = writer.below(60); count > 0; --count) {
      send_item();
      leader.pass_us(writer.below(700));
      if (writer.below(10) == 0) leader.turn();
    }
  }

  void compare() {
    for (const raft::Entry& entry : test::entries_after(leader, follower.copied())) {
      if (entry.kind != raft::EntryKind::kCommands) continue;
      for_each_command(*entry.payload,
                       [&](const CommandSpec& spec, Args, uint32_t) { logged.insert(&spec); });
    }
    ASSERT_TRUE(follower.agrees_with(leader)) << testing::PrintToString(trace);
  }

  // What it has proposed commits in its next term, and then it replays that itself.
  void depose_with_writes_in_flight() {
    leader.stop_followers_disks();
    send_items();
    leader.depose();
    leader.settle();
    ASSERT_NO_FATAL_FAILURE(compare()) << "after the undo";
    leader.wake_followers();
    leader.become_leader();
  }

  void restart_follower_from_a_snapshot() {
    ASSERT_TRUE(follower.node.replica().dataset().request_snapshot());
    follower.node.settle();
    const StartPoint start = follower.node.restart();
    auto state = follower.node.read_snapshot(start.snapshot);
    ASSERT_TRUE(state.has_value()) << state.error();
    follower.node.replica().loaded(std::move(*state));
  }

  void open_session() {
    const std::string reply = test::Client(leader).call("RAFT.SESSION OPEN");
    if (reply[0] == ':') writer.sessions.push_back(reply.substr(1, reply.size() - 3));
  }

  // Random calls seldom get so far.
  void make_pending_entries() {
    test::Client client(leader);
    for (const char* command :
         {"DEL stream", "XADD stream 1-1 f v", "XADD stream 2-1 f v", "XADD stream 5 f v",
          "XGROUP CREATE stream g 0", "XREADGROUP GROUP g a STREAMS stream >"}) {
      client.call(command);
    }
  }

  // The stream overflows, until a random call deletes its rule.
  void watch_all_keys() {
    test::Client client(leader);
    for (const char* command :
         {"DEL raft", "RAFT.CHANGES SET raft VALUES 1kb MAXBYTES 4kb", "XGROUP CREATE raft g 0"})
      client.call(command);
  }

  std::vector<std::string> never_logged() const {
    std::vector<std::string> names;
    for (const Callable& command : commands) {
      if (!logged.contains(command.spec)) names.push_back(command.name.back());
    }
    return names;
  }

  const std::vector<Callable> commands = writes();
  CallWriter writer{0};
  test::OneNode leader{options_with(0x1234), 3};
  test::Follower follower{options_with(0xdeadbeefcafe)};
  std::array<std::optional<test::Client>, 8> clients;
  std::vector<Words> trace;  // of this round
  std::set<const CommandSpec*> logged;
  uint64_t items = 0;
  uint64_t stopped = 0;
};

TEST_F(Twins, AFollowerReplaysWhatTheLeaderHasExecutedAndNotUndone) {
  leader.host().acl_file_field = "user default on nopass ~* &* +@all\nuser loaded on\n";
  // Some commands seldom get valid arguments, so there are more rounds until each was logged.
  for (int round = 1; items < twin_commands_min() || (round < 30'000 && !never_logged().empty());
       ++round) {
    trace.clear();
    if (round % 20 == 0) {
      ASSERT_NO_FATAL_FAILURE(depose_with_writes_in_flight());
    }
    if (round % 5 == 0) make_pending_entries();
    if (round % 5 == 1)
      test::Client(leader).call(R"(JSON.SET json $ {"a":[1,true,"",[2]],"b":{}})");
    if (round % 100 == 0) {
      ASSERT_NO_FATAL_FAILURE(restart_follower_from_a_snapshot());
      open_session();
      watch_all_keys();
    }
    send_items();
    test::run_for_ms(leader, writer.below(4) == 0 ? 1000 : 50);
    // The last batch may be waiting for clients that group commit expects back.
    if (!leader.replica().batches().empty()) test::run_for_ms(leader, 50);
    ASSERT_NO_FATAL_FAILURE(compare()) << "round " << round;
  }
  std::cout << items << " items, of which " << stopped << " were stopped\n";
  EXPECT_GT(stopped, items / 100);
  EXPECT_EQ(never_logged(), std::vector<std::string>());
}

}  // namespace
}  // namespace raftkv::server
