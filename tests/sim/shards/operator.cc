#include "tests/sim/shards/operator.h"

#include <string>

#include "server/command/cluster/member_context.h"
#include "server/stats/shard_status.h"

namespace raftkv::sim {

Operator::Operator(ShardedCluster& sharded, uint32_t founders, bool removes)
    : sharded_(sharded), founders_(founders), removes_(removes) {
  for (uint32_t number = 1; number <= founders; ++number)
    topology_.shards[number] = describe_shard(number);
  for (uint16_t slot = 0; slot < kSlotCount; slot += kBlockSlots) {
    topology_.slots.assign(SlotSet({slot, static_cast<uint16_t>(slot + kBlockSlots - 1)}),
                           {.shard = 1 + slot * founders / kSlotCount, .epoch = 1});
  }
}

ShardInfo Operator::describe_shard(uint32_t number) const {
  const SimCluster& cluster = sharded_.at(number);
  const SimNode& any = *cluster.nodes().front();
  ShardInfo info{.grant = grant_of(number), .shard_id = any.shard_id()};
  for (const server::Member& member : server::members_of(cluster.membership()))
    info.nodes.push_back(server::shard_node_of(any.reached(member)));
  return info;
}

uint32_t Operator::shard() const {
  if (stage_ == Stage::kRemove) return sharded_.leaving;
  return stage_ == Stage::kJoin || stage_ == Stage::kOffer ? sharded_.joined + 1 : 1;
}

bool Operator::sleeps() const {
  return sharded_.world.now_us() < wake_us_ || shard() == 0;
}

void Operator::rest(uint64_t us_max) {
  wake_us_ = sharded_.world.now_us() + sharded_.world.random().below(us_max);
}

Pipeline Operator::next(Random&) {
  if (stage_ == Stage::kRemove) return {remove()};
  if (stage_ == Stage::kOffer) {
    return {{.args = {"RAFT.SHARD", "OFFER", std::to_string(shard()), topology_.encode()},
             .replied = [this](const Reply&) { return stage_ = Stage::kGrant, std::string(); },
             .local = true,
             .takes_errors = true}};
  }
  if (stage_ == Stage::kGrant) return {grant()};
  if (stage_ != Stage::kJoin) return {read_state()};
  return {{.args = {"RAFT.SHARD", "JOIN", std::to_string(shard()), topology_.encode(),
                    std::to_string(shared_version_)},
           .replied = [this](const Reply&) { return joined(), std::string(); }}};
}

Step Operator::grant() {
  return {.args = {"RAFT.SHARD", "GRANT", topology_.encode()},
          .replied =
              [this](const Reply& reply) {
                const bool lacks_offer = reply.text.starts_with("NOOFFER ");
                stage_ = lacks_offer ? Stage::kReadTopology : Stage::kReadVersion;
                if (lacks_offer) rest(20'000);
                return reply.is_error() && !lacks_offer ? "GRANT got " + reply.text : "";
              },
          .local = true,
          .takes_errors = true};
}

Step Operator::read_state() {
  return {.args = {"RAFT.SHARD", "STATE"}, .replied = [this](const Reply& reply) {
            const ShardRecord record = record_in(reply);
            const uint32_t added = sharded_.joined + 1;
            topology_ = record.topology;
            shared_version_ = record.shared_version;
            topology_.shards.try_emplace(
                added, candidate_.try_emplace(added, describe_shard(added)).first->second);
            topology_.shards.at(1).nodes = describe_shard(1).nodes;
            stage_ = stage_ == Stage::kReadTopology ? Stage::kOffer : Stage::kJoin;
            return std::string();
          }};
}

void Operator::joined() {
  const uint32_t count = ++sharded_.joined;
  sharded_.totals.added_shards += count > founders_;
  shared_version_ = 1;
  if (count < founders_) return;
  stage_ = count < sharded_.size() ? Stage::kReadTopology : Stage::kRemove;
  if (stage_ == Stage::kRemove && removes_) sharded_.leaving = count;
  rest(1'000'000);
}

// It asks whether or not the movers are done: only the shard can tell.
Step Operator::remove() {
  return {.args = {"RAFT.SHARD", "LEAVE"},
          .replied =
              [this](const Reply& reply) {
                rest(200'000);
                if (reply.is_error()) return std::string();
                ++sharded_.totals.removed_shards;
                if (--sharded_.leaving == 1) sharded_.leaving = 0;
                return std::string();
              },
          .takes_errors = true};
}

}  // namespace raftkv::sim
