#include "tests/sim/extremes.h"

#include <cstdint>
#include <iterator>
#include <sstream>

namespace raftkv::sim {

namespace {

// Each # stands for an extreme number.
constexpr const char* kExtremeCommands[] = {
    "BF.RESERVE x:bloom 0.1 # EXPANSION #",
    "BF.ADD x:bloom #",
    "BF.LOADCHUNK x:bloom # v",
    "SET x:mortal v PX #",
    "SET x:mortal v EX #",
    "SET x:mortal v PXAT #",
    "GETEX x:mortal EXAT #",
    "PEXPIRE x:list #",
    "EXPIRE x:hash #",
    "PTTL x:mortal",
    "INCRBY x:number #",
    "DECRBY x:number #",
    "GETRANGE x:number # #",
    "BITCOUNT x:number # # BIT",
    "SETRANGE x:text # v",
    "SETBIT x:text # 1",
    "HINCRBY x:hash f #",
    "HSCAN x:hash # COUNT #",
    "RPUSH x:list # #",
    "LTRIM x:list # #",
    "LSET x:list # v",
    "LPOP x:list #",
    "LREM x:list # 0",
    "LPOS x:list 0 RANK #",
    "SADD x:set # #",
    "SPOP x:set #",
    "ZINCRBY x:zset # m",
    "ZREMRANGEBYRANK x:zset # #",
    "ZRANGEBYSCORE x:zset # # LIMIT # #",
    "XADD x:stream # f v",
    "XADD x:stream MAXLEN # * f v",
    "XSETID x:stream #",
    "RAFT.SESSION OPEN TTL #",
};

std::string extreme_number(Random& random) {
  constexpr uint64_t kEnds[] = {0,
                                INT32_MAX,
                                UINT32_MAX,
                                uint64_t{1} << 53,
                                INT64_MAX,
                                UINT64_MAX,
                                INT64_MAX / 1000,
                                UINT64_MAX / 1000,
                                INT64_MAX / 1'000'000,
                                UINT64_MAX / 1'000'000};
  const uint64_t end = kEnds[random.below(std::size(kEnds))];
  const std::string digits = std::to_string(end + random.below(3) - 1);
  return random.chance(0.2) ? "-" + digits : digits;
}

Words extreme_command(Random& random) {
  std::istringstream pattern(kExtremeCommands[random.below(std::size(kExtremeCommands))]);
  Words args;
  for (std::string word; pattern >> word;) {
    args.push_back(word == "#" ? extreme_number(random) : word);
  }
  return args;
}

Step beyond_limit(Words args) {
  return {.args = std::move(args),
          .replied = [](const Reply&) { return "a command beyond a limit was executed"; },
          .may_fail = true};
}

}  // namespace

Pipeline Extremes::next(Random& random) {
  if (random.chance(0.05)) {
    return {beyond_limit({"SETRANGE", "x:text", std::to_string(2 * kMemoryBytesMax), "v"})};
  }
  if (random.chance(0.05)) {
    const size_t bytes = random.between(kCommandBytesMax - 50, kCommandBytesMax + 10);
    Step step = beyond_limit({"SET", "nothing", std::string(bytes, 'x'), "XX"});
    if (bytes < kCommandBytesMax) step.replied = nullptr;
    return {step};
  }
  Pipeline pipeline;
  for (size_t count = random.between(1, 4); count > 0; --count) {
    const Words args = extreme_command(random);
    pipeline.push_back({.args = random.chance(0.1) ? in_script(args) : args, .may_fail = true});
  }
  return pipeline;
}

}  // namespace raftkv::sim
