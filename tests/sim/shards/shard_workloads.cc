#include "tests/sim/shards/shard_workloads.h"

#include <fmt/format.h>

#include <sstream>

namespace raftkv::sim {

Words with_hash_tags(Words args) {
  for (std::string& word : args) {
    if (word.starts_with("account:")) word += "{bank}";
    if (word.starts_with("users:")) word += "{users}";
    if (word == "nothing") word += "{queue}";
  }
  return args;
}

Pipeline Sharded::next(Random& random) {
  Pipeline pipeline = workload_->next(random);
  for (Step& step : pipeline) {
    step.args = with_hash_tags(std::move(step.args));
    const std::string& name = step.args[0];
    // It concerns one shard, so it can't tell that a key is absent.
    if (name == "KEYS") step.replied = {};
    // Refused in a transaction, and if a key that the script has not declared is elsewhere.
    step.may_fail |= name == "FUNCTION" || (name == "EVAL" && step.args[2] == "0");
    // Shard 1 orders it, so even a deposed leader may pass the reply on.
    step.local |= name == "ACL";
  }
  return pipeline;
}

Pipeline ShardedOnce::next(Random& random) {
  Session& session = sessions_[shard_];
  if (session.id == 0) return {open_lasting_session(session.id)};
  if (!open_) {
    const std::string key = fmt::format("once:{}", random.below(keys_));
    history_.begin(key);
    open_ = Increment{.key = key, .floor = history_.highest(key), .by_script = random.chance(0.25)};
  }
  history_.retries += std::exchange(open_->sent, true);
  const std::string sequence = std::to_string(session.sequence);
  Words args = {"RAFT.ONCE", std::to_string(session.id), sequence, "ACK", sequence, "INCR"};
  if (open_->by_script) {
    args.back() = "EVAL";
    args.insert(args.end(), {"return redis.call('INCR', KEYS[1])", "1"});
  }
  args.push_back(open_->key);
  // As if the reply were lost. The retry may then come after the slot has left.
  const bool deaf = random.chance(0.3);
  return {{.args = std::move(args),
           .replied = [this, deaf](const Reply& reply) { return deaf ? "" : answered(reply); },
           .takes_errors = true}};
}

std::string ShardedOnce::answered(const Reply& reply) {
  ++sessions_[shard_].sequence;
  if (!reply.is_error()) {
    const Increment done = *std::exchange(open_, {});
    return history_.finish(done.key, reply.integer, done.floor);
  }
  std::string code;
  uint16_t slot = 0;
  std::istringstream(reply.text) >> code >> slot >> shard_;
  ++wrong_shards_;
  open_->sent = false;
  return code == "WRONGSHARD" ? "" : "RAFT.ONCE gave an unexpected error: " + reply.text;
}

Pipeline SharedChanges::next(Random& random) {
  const std::string library = fmt::format("library{}", random.below(3));
  const Words changes[] = {
      {"FUNCTION", "LOAD", "REPLACE",
       fmt::format("#!lua name={}\nredis.register_function('f{}', function() return 1 end)",
                   library, random.below(4))},
      {"FUNCTION", "DELETE", library},
      {"CONFIG", "SET", "maxmemory-samples", std::to_string(random.between(3, 6))}};
  return {{.args = changes[random.below(3)], .local = true, .may_fail = true}};
}

}  // namespace raftkv::sim
