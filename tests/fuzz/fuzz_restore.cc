// Gives arbitrary payloads to the decoder of RESTORE, and then uses each accepted value with the
// real commands of its type. Whatever was accepted must work: every reply is well-formed, the pages
// stay in order, and before and after the commands the value can be dumped and restored. Otherwise
// one RESTORE could crash all replicas, or give them a snapshot that they can't load.
//
// Input: kSteps bytes that choose the commands, then the payload without its footer, whose checksum
// the fuzzer could not guess.
#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/memory_ceiling.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/fuzz/seeds.h"
#include "tests/unit/server/command/data_world.h"

namespace {

using namespace raftkv;                // NOLINT(google-build-using-namespace): one file
using namespace std::string_literals;  // NOLINT(google-build-using-namespace): bytes with zeros
using data::Type;
using fuzz::require;
using server::CommandSpec;

constexpr size_t kSteps = 6;
constexpr data::TimeMs kNow = 1'700'000'000'000;

struct Family {
  std::span<const CommandSpec> commands;
  std::vector<std::string> creation;  // of a seed
  std::vector<std::string> uses;
};

// A member that is too long for the small form of any container.
const std::string kLong(70, 'm');

const std::map<Type, Family> kFamilies = {
    {Type::kBloom,
     {server::bloom::commands(),
      {"BF.INSERT k CAPACITY 1 ITEMS a b"},
      {"BF.ADD k c", "BF.MEXISTS k a z", "BF.INFO k", "BF.CARD k", "BF.SCANDUMP k 0",
       "BF.SCANDUMP k 2", "BF.LOADCHUNK k 4 abc"}}},
    {Type::kString,
     {server::hyperloglog::commands(),
      {"PFADD k a b c"},
      {"PFCOUNT k", "PFADD k d e", "PFCOUNT k k", "PFMERGE k k", "PFDEBUG TODENSE k"}}},
    {Type::kList,
     {server::list::commands(),
      {"RPUSH k a 1 -70000 b"},
      {"LRANGE k 0 -1", "LPOS k a RANK -1 COUNT 0", "LINSERT k BEFORE a b", "LSET k -1 " + kLong,
       "LREM k 0 1", "LTRIM k 1 -2", "LMOVE k k LEFT RIGHT", "RPOP k 2"}}},
    {Type::kSet,
     {server::set::commands(),
      {"SADD k 1 -70000 3"},
      {"SMEMBERS k", "SADD k 2", "SADD k a", "SREM k 1 a", "SPOP k 2", "SRANDMEMBER k -3",
       "SSCAN k 0", "SINTERSTORE k k k", "SDIFF k none"}}},
    {Type::kHash,
     {server::hash::commands(),
      {"HSET k a 1 b text"},
      {"HGETALL k", "HSET k c " + kLong, "HDEL k a b", "HINCRBY k a 1", "HINCRBYFLOAT k a 0.5",
       "HRANDFIELD k -3 WITHVALUES", "HSCAN k 0", "HSETEX k EX 9 FIELDS 1 a 2",
       "HPERSIST k FIELDS 2 a b"}}},
    {Type::kZset,
     {server::sorted_set::commands(),
      {"ZADD k 1 a 1.5 b -inf 7"},
      {"ZRANGE k 0 -1 WITHSCORES", "ZRANGE k +inf (0 BYSCORE REV", "ZRANGE k [a + BYLEX",
       "ZADD k 2 " + kLong, "ZINCRBY k inf a", "ZRANK k b", "ZREM k a", "ZPOPMAX k 2",
       "ZREMRANGEBYSCORE k 0 1", "ZREMRANGEBYLEX k - (b", "ZUNIONSTORE k 2 k k WEIGHTS 0 -1",
       "ZRANDMEMBER k 3 WITHSCORES", "ZSCAN k 0"}}},
    {Type::kJson,
     {server::json::commands(),
      {R"(JSON.SET k $ {"a":[1,2.5,"x\n",true],"b":{"a":null}})"},
      {"JSON.GET k INDENT _ $..*", "JSON.RESP k", "JSON.NUMMULTBY k $..* 3", "JSON.TOGGLE k $..*",
       "JSON.STRAPPEND k $..* \"" + std::string(600, 's') + '"', "JSON.ARRINSERT k $..* 0 []",
       "JSON.ARRPOP k $..*", R"(JSON.MERGE k $ {"b":null,"c":1})", "JSON.DEL k $..a"}}},
    {Type::kStream,
     {server::stream::commands(),
      {"XADD k 1-1 a 1", "XADD k 2-0 a 2", "XADD k 3-0 b x c y", "XGROUP CREATE k g 0",
       "XREADGROUP GROUP g c COUNT 2 STREAMS k >", "XDEL k 2-0",
       // Large numbers take eight bytes, which the fuzzer can then change.
       "XSETID k 3-0 ENTRIESADDED 5000000000", "XGROUP SETID k g 2 ENTRIESREAD 4999999999",
       "XCLAIM k g c 0 1-1 RETRYCOUNT 5000000000", "XADD k 5000000000-5000000000 a 3"},
      {"XINFO STREAM k FULL",
       "XINFO STREAM k",
       "XINFO GROUPS k",
       "XINFO CONSUMERS k g",
       "XRANGE k - +",
       "XREVRANGE k + -",
       "XREAD STREAMS k 0",
       "XADD k * a 1",
       "XADD k MAXLEN ~ 1 3-* a 1",
       "XDEL k 1-1 3-0",
       "XTRIM k MAXLEN 1",
       "XTRIM k MINID 3",
       "XSETID k 9-9",
       "XGROUP CREATE k h $",
       "XGROUP SETID k g 0",
       "XREADGROUP GROUP g d STREAMS k >",
       "XREADGROUP GROUP g c STREAMS k 0",
       "XACK k g 1-1",
       "XPENDING k g",
       "XPENDING k g IDLE 1 - + 10",
       "XCLAIM k g d 1 1-1 2-0",
       "XCLAIM k g d 0 3-0 FORCE",
       "XAUTOCLAIM k g d 1 0",
       "XGROUP SETID k g 3 ENTRIESREAD 9223372036854775807",
       "XSETID k 18446744073709551615-0 ENTRIESADDED 9223372036854775807",
       "XGROUP DELCONSUMER k g c",
       "XGROUP DESTROY k g"}}},
};

const CommandSpec* find_in(std::span<const CommandSpec> commands, std::string_view name) {
  const auto found = std::ranges::find_if(
      commands, [name](const CommandSpec& spec) { return raftkv::same_word(spec.name, name); });
  return found == commands.end() ? nullptr : &*found;
}

// A dataset with the one key "k".
class Dataset {
 public:
  void set(data::ValueRef value) { databases_.at(0).set_value("k", std::move(value)); }

  void run(std::string_view line) {
    const std::vector<std::string> words = test::split_words(line);
    const std::vector<std::string_view> args(words.begin(), words.end());
    const CommandSpec* spec = server::CommandTable::instance().resolve(args);
    require(spec != nullptr, "the target names only commands that exist");
    resp::ReplyBuffer buffer;
    resp::ReplyWriter reply(buffer);
    server::DataContext context{databases_, 0, data::Clock::at(kNow), server::Args(args), reply};
    spec->data(context);
    const std::string bytes = buffer.str();
    require(!bytes.empty(), "a command replies");
    require(!test::readable(bytes).contains("malformed") || bytes.contains("malformed"),
            "a reply is well-formed");
  }

  // Empty if the key is gone.
  std::string dump() {
    data::Clock clock = data::Clock::at(kNow);
    const data::Entry* entry = databases_.at(0).find("k", clock);
    if (entry == nullptr) return "";
    const data::ValueRef value = data::share(*entry);
    for (const data::BTree& tree : value.trees()) {
      require(!tree.exists() || tree.check_invariants().empty(), "a container is in order");
    }
    return storage::dump_value(value).str();
  }

  data::Keyspace::Digest digest() const { return databases_.digest(kNow); }

 private:
  data::Databases databases_{1};
};

// RESTORE gives a container its small form if it fits, so only the second copy must equal the
// first.
void check_copies(Dataset& original) {
  const std::string payload = original.dump();
  if (payload.empty()) return;
  const auto restore = [](Dataset& into, const std::string& from) {
    auto value = storage::restore_value(from);
    require(value.has_value(), "what was dumped can be restored");
    into.set(std::move(*value));
    return into.dump();
  };
  Dataset first;
  Dataset second;
  const std::string dumped = restore(first, payload);
  require(restore(second, dumped) == dumped, "a value survives DUMP and RESTORE");
  require(first.digest() == second.digest(), "and so does its digest");
  require(dumped != payload || original.digest() == first.digest(),
          "values with the same dump have the same digest");
}

std::vector<std::string> seeds() {
  const std::string zip_list = "\x11\x11\0\0\0\x0e\0\0\0\x02\0\0\x02xy\x04\xf2\xff"s;  // xy, 1
  // The forms that only other versions of Redis write.
  std::vector<std::string> payloads = {
      "\x00\xc3\x05\x1e\x00"s + "a\xe0\x14\x00"s,
      "\x01\x02\x01x\x01y"s,
      "\x03\x01\x01x\x03"s + "1.5",
      "\x09\x07\x01\x01k\x01\x00v\xff"s,
      "\x0a" + zip_list,
      "\x0c" + zip_list,
      "\x0d" + zip_list,
      "\x0e\x01" + zip_list,
      "\x14\x0d\x0d\0\0\0\x02\0\x81x\x02\x81y\x02\xff"s,
  };
  for (const auto& [type, family] : kFamilies) {
    Dataset dataset;
    for (const auto* lines : {&family.creation, &family.uses}) {
      for (const std::string& line : *lines) {
        dataset.run(line);
        const std::string dump = dataset.dump();
        if (!dump.empty()) payloads.push_back(dump.substr(0, dump.size() - storage::kFooterBytes));
      }
    }
  }
  // Times that no command can store.
  const auto bytes_of = [](int64_t number) {
    return std::string(reinterpret_cast<const char*>(&number), sizeof number);
  };
  for (std::string payload : std::vector(payloads)) {
    if (!payload.contains(bytes_of(kNow))) continue;
    for (size_t at; (at = payload.find(bytes_of(kNow))) != std::string::npos;) {
      payload.replace(at, sizeof kNow, bytes_of(INT64_MIN));
    }
    payloads.push_back(payload);
  }
  char choice = 0;
  for (std::string& payload : payloads) {
    for (size_t step = 0; step < kSteps; ++step) payload.insert(payload.begin(), ++choice);
  }
  return payloads;
}

}  // namespace

// A table of only these families. With the real one, the target would have to compile all commands.
namespace raftkv::server {

CommandTable::CommandTable() : impl_(nullptr) {}

const CommandTable& CommandTable::instance() {
  static const CommandTable table;
  return table;
}

const CommandSpec* CommandTable::find(std::string_view name) const {
  for (const auto& [type, family] : kFamilies) {
    if (const CommandSpec* spec = find_in(family.commands, name)) return spec;
  }
  return nullptr;
}

const CommandSpec* CommandTable::resolve(Args args) const {
  const CommandSpec* spec = find(args[0]);
  return spec == nullptr || spec->subcommands.empty() ? spec : find_in(spec->subcommands, args[1]);
}

}  // namespace raftkv::server

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  fuzz::write_seeds_if_asked(*argc, *argv, seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < kSteps) return 0;
  std::string payload(data + kSteps, data + size);
  storage::append_footer(payload);
  auto value = storage::restore_value(payload);
  if (!value) {
    require(!value.error().text.empty(), "a refusal says what is wrong");
    return 0;
  }
  const Family& family = kFamilies.at(value->type());
  Dataset dataset;
  dataset.set(std::move(*value));
  check_copies(dataset);
  // One more item may let a Bloom filter grow by hundreds of megabytes, which would only take time.
  MemoryCeiling ceiling(size_t{4} << 20);
  (void)ceiling.guard([&] {
    for (const uint8_t choice : std::span(data, kSteps)) {
      dataset.run(family.uses[choice % family.uses.size()]);
    }
    check_copies(dataset);
  });
  return 0;
}
