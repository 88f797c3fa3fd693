#include "client/shards/core/mover_step.h"

#include <fmt/format.h>

#include <utility>

#include "base/check.h"

namespace raftkv::client {

const ShardReport& MoverObservation::report(uint32_t shard) const {
  const auto found = reports.find(shard);
  RAFTKV_CHECK(found != reports.end(), "a shard's report was used before it was read");
  return found->second;
}

Result<int64_t> MoverObservation::reply_to(uint32_t shard, std::string_view subcommand) const {
  if (result) return result;
  return report(shard).error(
      fmt::format("failed to run RAFT.SHARD {}: {}", subcommand, result.error().text));
}

MoverAction read_shard(uint32_t shard) {
  return {.kind = MoverAction::Kind::kRead, .shard = shard};
}

MoverAction call_shard(uint32_t shard, std::vector<std::string> args) {
  args.insert(args.begin(), "RAFT.SHARD");
  return {.kind = MoverAction::Kind::kCall, .shard = shard, .command = std::move(args)};
}

Result<MoverAction> poll_shard(const MoverObservation& seen, uint32_t shard,
                               std::chrono::milliseconds since, const ShardWait& wait) {
  if (seen.now - since >= wait.limit) return seen.report(shard).error(wait.missing);
  MoverAction action = read_shard(shard);
  action.delay = kShardPollInterval;
  return action;
}

}  // namespace raftkv::client
