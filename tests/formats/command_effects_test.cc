// The log contains commands, not their results. A write must therefore have the same effect in
// every release, and the same reply, because RAFT.ONCE stores replies in the replicated state.
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <set>

#include "base/ascii.h"
#include "storage/snapshot/format/crc64.h"
#include "tests/formats/frozen.h"
#include "tests/support/command_calls.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

using Call = std::vector<std::string>;

// The options that the lists in command_calls.h omit. A word with bars stands for each alternative.
constexpr std::string_view kCallsWithOptions =
    "SET str x XX|NX GET, SET int x IFEQ|IFNE 5, SET int x IFDEQ|IFDNE 0123456789abcdef, "
    "SET str x EX|PX|EXAT|PXAT 1900000000, GETEX str PX|EXAT|PXAT 1900000000, DELEX int IFEQ 5, "
    "DELEX int IFDEQ|IFDNE 0123456789abcdef, MSETEX 1 ttl x NX|XX|KEEPTTL, "
    "MSETEX 1 str x PX|EXAT|PXAT 1900000000, INCREX int BYFLOAT|BYINT -9 LBOUND 0 SATURATE, "
    "INCREX ttl PERSIST, INCREX int PX|EXAT|PXAT 1900000000 ENX, "
    "INCREX int NX|XX, MOVE str 1 REPLACE, XREADGROUP GROUP g c MAXCOUNT|MAXSIZE 1 STREAMS stream "
    ">, "
    "EXPIRE|PEXPIRE ttl 900 NX|XX|GT|LT, EXPIREAT|PEXPIREAT ttl 1900000000 NX|XX|GT|LT, "
    "HEXPIRE|HPEXPIRE timed 900 NX|XX|GT|LT FIELDS 2 2 3, "
    "HEXPIREAT|HPEXPIREAT timed 1900000000 NX|XX|GT|LT FIELDS 2 2 3, "
    "HGETEX timed PX|EXAT|PXAT 1900000000 FIELDS 1 2, HGETEX timed PERSIST FIELDS 1 2, "
    "HSETEX timed FNX|FXX|KEEPTTL FIELDS 1 2 x, HSETEX timed EXAT|PXAT 1900000000 FIELDS 1 2 x, "
    "LINSERT list AFTER 2 x, LMPOP 1 list LEFT, BLMPOP 0 1 list RIGHT, ZMPOP 1 zset MIN, "
    "BZMPOP 0 1 zset MAX, ZADD zset NX|LT CH 0 1 7 a, "
    "ZINTERSTORE|ZUNIONSTORE new 2 zset zset2 WEIGHTS 2 3 AGGREGATE SUM|MIN|MAX|COUNT, "
    "ZRANGESTORE new zset 9 0 BYSCORE REV LIMIT 1 2, ZRANGESTORE new zset - + BYLEX, "
    "SORT list LIMIT 1 2 ASC ALPHA STORE new, BITOP AND|OR|DIFF|DIFF1|ANDOR new str int, "
    "BITFIELD str GET u8 0 OVERFLOW WRAP|SAT|FAIL INCRBY u8 0 200, GEOADD geo NX|XX CH 3 3 1 4 4 "
    "a, "
    "GEORADIUS geo 1 1 200 M|FT|MI WITHCOORD WITHDIST WITHHASH COUNT 2 ANY ASC|DESC, "
    "GEORADIUSBYMEMBER geo 1 200 M|FT|MI WITHCOORD WITHDIST WITHHASH COUNT 2 ANY ASC|DESC, "
    "GEORADIUS geo 1 1 900 km STOREDIST new, GEORADIUSBYMEMBER geo 1 900 km STORE new, "
    "GEOSEARCHSTORE new geo FROMLONLAT 1 1 BYBOX 300 300 M|FT|MI ASC|DESC COUNT 1 ANY STOREDIST, "
    "GEOSEARCHSTORE new geo BYPOLYGON 3 0 0 4 0 0 4, "
    "XADD stream NOMKSTREAM KEEPREF|DELREF|ACKED MINID = 3 * a b, "
    "XADD stream IDMPAUTO p MAXLEN ~ 2 LIMIT 200 * a b, XTRIM stream MAXLEN = 1 KEEPREF|ACKED, "
    "XTRIM stream MAXLEN ~ 1 LIMIT 200, XACKDEL stream g KEEPREF|DELREF IDS 1 1-1, "
    "XDELEX stream KEEPREF|ACKED IDS 2 1-1 3-1, XAUTOCLAIM stream g other 0 0 JUSTID, "
    "XCLAIM stream g other 0 1-1 IDLE|TIME 5 RETRYCOUNT 7 JUSTID LASTID 9-1, "
    "XCFGSET stream IDMP-DURATION 9, XGROUP CREATE stream h 0 ENTRIESREAD 1, "
    "XGROUP SETID stream g $ ENTRIESREAD 1, XNACK stream g SILENT|FATAL IDS 1 3-1 RETRYCOUNT 2 "
    "FORCE, "
    "XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS stream >, "
    "XSETID stream 9999-1 ENTRIESADDED 999 MAXDELETEDID 5-0, "
    "BF.INSERT new ERROR 0.1 EXPANSION 3 ITEMS a, BF.INSERT new CAPACITY 1 NONSCALING ITEMS a b, "
    "BF.RESERVE new 0.1 9 EXPANSION 3, BF.RESERVE new 0.1 9 NONSCALING, JSON.SET json $.n 2 XX, "
    "JSON.ARRPOP json FORMAT STRING $.list, FLUSHALL|FLUSHDB ASYNC|SYNC, RAFT.EVICT VOLATILE ttl, "
    "RESTORE|RESTORE-ASKING str 1900000000000 DUMP:str REPLACE ABSTTL IDLETIME|FREQ 5";

void add_alternatives(Call call, std::vector<Call>& calls) {
  const auto word = std::ranges::find_if(call, [](const auto& one) { return one.contains('|'); });
  if (word == call.end()) return calls.push_back(std::move(call));
  const std::string alternatives = *word;
  for (const auto alternative : std::views::split(alternatives, '|')) {
    word->assign(alternative.begin(), alternative.end());
    add_alternatives(call, calls);
  }
}

std::vector<Call> listed_calls() {
  std::vector<Call> calls;
  for (const std::string_view list :
       {kCallsOfAllCommands, kCallsWithoutEffect, kCallsWithOptions}) {
    for (const std::string_view call : calls_in(list)) add_alternatives(split_words(call), calls);
  }
  return calls;
}

// Null unless the call is a valid write that a cluster of version 1 logs.
const server::CommandSpec* write_of(const Call& call) {
  const std::vector<std::string_view> args(call.begin(), call.end());
  const server::CommandSpec* spec = nullptr;
  if (!server::CommandTable::instance().admission_error(args, &spec).empty()) return nullptr;
  return spec->is_write() && spec->data != nullptr && spec->cluster_version == 1 ? spec : nullptr;
}

// Runs a call on containers of `size` elements. Returns its reply and the resulting state, or
// nothing if a cluster of version 1 refuses the call without logging it.
std::string outcome_of(const Call& call, std::string_view keys, int size, resp::Protocol protocol) {
  if (write_of(call) == nullptr) return "";
  DataWorld world;
  world.databases.set_cluster_version(1);
  if (size != 0) {
    for (const std::string& setup : calls_that_create_keys(size, keys)) world.run(setup);
  }
  world.now += 2;
  Call expanded = call;
  for (std::string& word : expanded) word = expand_placeholder(word, world);
  world.protocol = protocol;
  std::string outcome = world.run_bytes(expanded);
  if (outcome.empty()) return "";  // see DataContext::require_version()
  outcome += fmt::format("{:x}{:x}", world.digest().low, world.digest().high);
  // DUMP has the encoding of snapshots. The encoding in memory decides the order of later results.
  for (const std::string& key : call)
    outcome += world.run_bytes({"DUMP", key}) + world.run_bytes({"OBJECT", "ENCODING", key});
  return outcome;
}

// The call with each argument replaced or omitted in turn, which reaches most error replies.
std::vector<Call> mutations_of(const Call& call) {
  std::vector<Call> mutations;
  for (size_t i = 1; i <= call.size(); ++i) {
    for (const char* word : {"int", "list2", "absent", "0", "-1", "0.5"}) {
      Call& replaced = mutations.emplace_back(call);
      replaced.resize(std::max(call.size(), i + 1));
      replaced[i] = word;
    }
    if (i == call.size()) break;
    Call& shortened = mutations.emplace_back(call);
    shortened.erase(shortened.begin() + static_cast<ptrdiff_t>(i));
  }
  return mutations;
}

std::string checksum_of(std::string_view text) {
  const Call call = split_words(text);
  std::string outcomes;
  for (const int size : {0, 3, 600}) {
    for (const auto protocol : {resp::Protocol::kResp2, resp::Protocol::kResp3})
      outcomes += outcome_of(call, text, size, protocol);
  }
  for (const Call& mutation : mutations_of(call))
    outcomes += outcome_of(mutation, text, 3, resp::Protocol::kResp2);
  return fmt::format("{:016x}", storage::crc64(0, outcomes));
}

TEST(LoggedEffects, EachWriteHasTheEffectAndReplyOfTheFirstRelease) {
  FrozenValues frozen("commands.txt");
  std::set<std::string> calls;
  for (const auto& [call, checksum] : frozen.all()) calls.insert(call);
  // These lists name every command, so a new write that lacks its cluster version fails here.
  for (const Call& call : listed_calls()) {
    const std::string text = fmt::format("{}", fmt::join(call, " "));
    if (!outcome_of(call, text, 3, resp::Protocol::kResp2).empty()) calls.insert(text);
  }
  for (const std::string& call : calls) frozen.expect(call, checksum_of(call));
}

void expect_tokens(std::span<const server::ArgDoc> arguments, const Call& words) {
  for (const server::ArgDoc& argument : arguments) {
    const auto is_token = [&](const std::string& word) { return same_word(word, argument.token); };
    if (argument.token != nullptr) {
      EXPECT_TRUE(std::ranges::any_of(words, is_token))
          << "add a call of " << words.front() << " with " << argument.token;
    }
    expect_tokens(argument.children, words);
  }
}

// So the test above also detects a new option that does not require its cluster version.
TEST(LoggedEffects, TheCallsHaveEveryOption) {
  std::map<const server::CommandSpec*, Call> words;
  for (const Call& call : listed_calls()) {
    if (const server::CommandSpec* spec = write_of(call))
      std::ranges::copy(call, std::back_inserter(words[spec]));
  }
  for (const auto& [spec, all] : words) expect_tokens(spec->arguments, all);
}

}  // namespace
}  // namespace raftkv::test
