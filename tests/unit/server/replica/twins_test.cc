// Two replicas apply the same entries. They contain all write commands, with arguments according to
// the documentation of each command, and numbers near which sums and products overflow. Replies and
// data must stay the same, and the process must not end. No write may take more memory than the
// leader counts for it before it enters the log.
#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <random>

#include "server/replica/memory/memory_budget.h"
#include "server/replica/payload.h"
#include "server/replica/state/library_commands.h"
#include "server/replica/state/state_machine.h"
#include "storage/data/type/stream.h"
#include "storage/snapshot/rdb_payload.h"
#include "storage/snapshot/snapshot_cut_job.h"
#include "storage/snapshot/snapshot_memory.h"

namespace raftkv::server {
namespace {

struct Callable {
  const CommandSpec* spec = nullptr;
  std::vector<std::string> name;  // one word or two
};

// FUNCTION RESTORE is in the log as the libraries that it loads.
bool is_in_the_log(const CommandSpec& spec, std::string_view container) {
  return container != "function" || std::string_view(spec.name) != "restore";
}

std::vector<Callable> writes() {
  std::vector<Callable> all;
  for (const CommandSpec* spec : CommandTable::instance().all()) {
    if (spec->is_write()) all.push_back({spec, {spec->name}});
    for (const CommandSpec& subcommand : spec->subcommands) {
      if (!subcommand.is_write() || !is_in_the_log(subcommand, spec->name)) continue;
      all.push_back({&subcommand, {spec->name, subcommand.name}});
    }
  }
  return all;
}

// Makes the words of a call from the documentation of its arguments.
class Writer {
 public:
  explicit Writer(uint32_t seed) : random_(seed) {}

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
      const std::vector<std::string> call = loading(*library());
      words.insert(words.end(), call.begin(), call.end());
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

  static constexpr int64_t kStartMs = 1'700'000'000'000;

 private:
  // The possible words for an argument that accepts only a few, by the argument's name.
  std::string_view known_word(std::string_view name) {
    static const std::map<std::string_view, std::vector<std::string_view>> kWords = {
        {"operation", {"AND", "OR", "XOR", "NOT"}},
        {"library-name", {"v", "l", "ll"}},
        {"encoding", {"u1", "i5", "u8", "i64"}},
        {"setting",
         {"notify-keyspace-events", "maxmemory-policy", "lfu-log-factor", "lfu-decay-time"}},
        {"setting-value", {"KEA", "Exn", "K$", "allkeys-lfu", "volatile-lru", "0", "3"}},
        {"subcommand", {"ENCODING", "DECODE", "GETREG", "TODENSE"}}};
    const auto found = kWords.find(name);
    return found == kWords.end() ? "" : found->second[below(found->second.size())];
  }

  void write(const ArgDoc& argument, std::vector<std::string>& words) {
    const std::string_view type = argument.type;
    if (argument.token != nullptr) words.emplace_back(argument.token);
    if (type == "pure-token") return;
    if (type == "oneof") {
      write(argument.children[below(argument.children.size())], words);
    } else if (type == "block") {
      write(argument.children, words);
    } else if (std::string_view(argument.name) == "session") {
      words.push_back(sessions[below(sessions.size())]);
    } else if (std::string_view(argument.name) == "group") {
      words.emplace_back("g");
    } else if (std::string_view(argument.name) == "id" && below(2) == 0) {
      words.emplace_back(below(2) == 0 ? "0" : ">");
    } else if (std::string_view(argument.name) == "serialized-value") {
      words.push_back(below(4) == 0 ? "damaged" : dump());
    } else if (type == "key") {
      words.push_back(key());
    } else if (std::string_view(argument.name) == "numkeys") {
      words.push_back(std::to_string(1 + below(3)));
    } else if (std::string name = name_in_stream(argument.name); type == "string" && name != "") {
      words.push_back(std::move(name));
    } else if (type == "string" && (std::string_view(argument.name) == "min" ||
                                    std::string_view(argument.name) == "max")) {
      words.push_back(below(2) == 0 ? (argument.name[1] == 'i' ? "-" : "+") : "[v");
    } else if (const auto word = known_word(argument.name); !word.empty()) {
      words.emplace_back(word);
    } else if (type == "string") {
      words.push_back(below(3) == 0 ? number() : std::string(below(600), 'v'));
    } else {
      words.push_back(number());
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

  // The leader has run its code already, and the log has what it found.
  LibraryRef library() {
    const std::string name = below(2) == 0 ? "v" : std::string(1 + below(3), 'l');
    const std::string code = "#!lua name=" + name + "\n" + std::string(below(600), ' ');
    const lua::Functions functions = {{name, {.name = name, .flags = lua::kNoWrites}}};
    return make_library(*lua::read_library_head(code), code, functions);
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
    return storage::dump_value(data::Keyspace::hold(*keyspace.find("k", clock))).str();
  }

  std::mt19937_64 random_;
};

class Replica {
 public:
  explicit Replica(uint64_t hash_seed) : state(hash_seed, stats_, nullptr) {}

  std::string apply(const raft::Entry& entry, const CommandSpec& spec, Args args,
                    uint32_t database) {
    resp::ReplyBuffer reply;
    resp::ReplyWriter writer(reply);
    state.begin_entry(entry);
    state.run_write(spec, args, database, writer);
    state.end_entry(entry, {});
    while (state.databases().work_slice(1000)) {
    }
    return reply.str();
  }

  // Replaces the state by one that was loaded from a snapshot, as after a restart.
  void come_back(raft::Index index, uint64_t time_us) {
    storage::SnapshotMemory files;
    const storage::SnapshotId id{.term = 1, .index = index};
    storage::SnapshotFacts facts;
    facts.meta = {.index = index, .term = 1, .time_us = time_us, .membership = {}};
    facts.hash_seed = state.databases().hash_seed();
    storage::SnapshotCutJob job(state.databases(), files, facts, {}, state.parts());
    while (job.advance(1000)) {
    }
    ASSERT_EQ(job.state(), storage::SnapshotCutJob::State::kDone) << job.error();
    auto loaded = storage::load_snapshot(**files.open(id), id, "");
    ASSERT_TRUE(loaded.has_value()) << loaded.error();
    auto held = state_from(std::move(*loaded));
    ASSERT_TRUE(held.has_value()) << held.error();
    state.restore(std::move(*held));
  }

  StateMachine state;

 private:
  Stats stats_;
};

// A long run sets the environment variable (docs/testing.md).
uint64_t twin_commands_min() {
  const char* given = std::getenv("RAFTKV_TWIN_COMMANDS");
  return given == nullptr ? 140'000 : std::stoull(given);
}

class Twins : public testing::Test {
 protected:
  // The bytes that the leader counts for a command. Nothing if it would refuse the command.
  std::optional<size_t> admitted(const CommandSpec& spec, Args args, uint32_t database) {
    const CommandSpec* known = nullptr;
    if (!CommandTable::instance().admission_error(args, &known).empty()) return std::nullopt;
    const Growth growth = growth_of(spec, args, encoded_size(args),
                                    {.databases = one.state.databases(), .database = database});
    return growth.bytes <= kMemoryMax ? std::optional(growth.bytes) : std::nullopt;
  }

  static constexpr size_t kMemoryMax = 8 << 20;
  // A container allocates room for several elements at once.
  static constexpr size_t kPageBytes = 32 << 10;

  Replica one{0x1234};
  Replica two{0xdeadbeefcafe};
};

TEST_F(Twins, ComeToTheSameWhateverIsWrittenAndTakeNoMoreThanWasCounted) {
  const std::vector<Callable> commands = writes();
  std::map<std::string, int> applied;
  const auto all_took_effect = [&] {
    return std::ranges::all_of(commands, [&](const auto& c) { return applied[c.name.back()] > 0; });
  };
  uint64_t compared = 0;
  // Some commands seldom get valid arguments, so there are more rounds until each has taken effect.
  for (uint32_t seed = 0; compared < twin_commands_min() || (seed < 40 && !all_took_effect());
       ++seed) {
    Writer writer(seed);
    uint64_t time_us = static_cast<uint64_t>(Writer::kStartMs) * 1000;
    if (one.state.log_time_us() > time_us) time_us = one.state.log_time_us();
    for (int step = 0; step < 40'000; ++step) {
      const Callable& command = commands[writer.below(commands.size())];
      if (command.name[0].starts_with("flush") && writer.below(50) != 0) continue;
      std::vector<std::string> words;
      if (command.spec->wrapped_at != nullptr) {
        words = command.name;
        words.push_back(writer.sessions[writer.below(writer.sessions.size())]);
        words.push_back(std::to_string(1 + writer.below(200)));
        writer.write(commands[writer.below(commands.size())], words);
      } else {
        writer.write(command, words);
      }
      std::vector<std::string_view> args(words.begin(), words.end());
      const auto database = static_cast<uint32_t>(writer.below(4) == 0 ? writer.below(3) : 0);
      const std::optional<size_t> counted = admitted(*command.spec, args, database);
      if (!counted) continue;
      if (is_session_open(*command.spec)) {
        words =
            opening_for_log(args, OnceLimits{.table_bytes_max = 1 << 20}, resp::Protocol::kResp2);
        args.assign(words.begin(), words.end());
      }
      time_us += writer.below(4) == 0 ? writer.below(3'000'000) : 0;
      const raft::Entry entry{
          .term = 1, .index = one.state.applied_index() + 1, .time_us = time_us, .payload = {}};
      const size_t before = one.state.databases().live_memory();
      const std::string reply = one.apply(entry, *command.spec, args, database);
      ASSERT_EQ(two.apply(entry, *command.spec, args, database), reply)
          << testing::PrintToString(words);
      ASSERT_LE(one.state.databases().live_memory(), before + *counted + kPageBytes)
          << testing::PrintToString(words);
      if (is_session_open(*command.spec) && reply[0] == ':') {
        writer.sessions.push_back(reply.substr(1, reply.size() - 3));
      }
      ++compared;
      if (reply[0] != '-') ++applied[command.name.back()];
      if (step % 100 == 0) {
        ASSERT_EQ(one.state.digest(), two.state.digest()) << testing::PrintToString(words);
      }
      if (step % 3000 == 0) two.come_back(entry.index, time_us);
    }
    ASSERT_EQ(one.state.digest(), two.state.digest());
  }
  std::cout << compared << " commands of " << commands.size() << " kinds were compared\n";
  for (const Callable& command : commands) {
    EXPECT_GT(applied[command.name.back()], 0) << command.name.back() << " never took effect";
  }
}

}  // namespace
}  // namespace raftkv::server
