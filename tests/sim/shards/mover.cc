#include "tests/sim/shards/mover.h"

#include <fmt/format.h>

#include <cstdlib>
#include <utility>
#include <vector>

namespace raftkv::sim {
namespace {

constexpr int kHandoffTriesMax = 4;
constexpr uint64_t kMoverSleepUsMax = 1'500'000;
// Ten times what the real mover allows. The target serves only once its clock has caught up.
constexpr int64_t kClockDifferenceMsMax = 1000;

bool has_code(const Reply& reply, std::string_view code) {
  return reply.is_error() && reply.text.substr(0, reply.text.find(' ')) == code;
}

}  // namespace

uint32_t Mover::shard() const {
  switch (stage_) {
    case Stage::kLearn:
    case Stage::kImport:
    case Stage::kCopy:
    case Stage::kFinal:
    case Stage::kLinger:
      return attempt_.target;
    default:
      return attempt_.source;
  }
}

void Mover::node_ends(const SimNode& node) {
  if (feed_ && feed_node_ == &node) feed_->close();
}

void Mover::go_to(Stage stage) {
  Random& random = deployment_.world.random();
  stage_ = stage;
  if (stage == Stage::kPlan) feed_.reset();
  uint64_t sleep_us = stage == Stage::kPlan ? random.below(200'000) : 0;
  if (random.chance(habits_.sleeps)) sleep_us = random.below(kMoverSleepUsMax);
  wake_us_ = deployment_.world.now_us() + sleep_us;
}

// Without an abort, the target must end the import by itself.
void Mover::give_up() {
  const bool aborts = !attempt_.handed_off && deployment_.world.random().chance(0.7);
  go_to(aborts ? Stage::kAbort : Stage::kPlan);
}

void Mover::plan(Random& random) {
  const auto any_block = [&random] {
    return static_cast<uint16_t>(random.below(kSlotCount / kBlockSlots) * kBlockSlots);
  };
  go_to(Stage::kPlan);
  if (deployment_.joined < 2) return;
  const uint32_t leaving = deployment_.leaving;
  const bool drains = leaving != 0 && random.chance(0.7);
  attempt_ = {.source = drains ? leaving : deployment_.decided.at(any_block()).shard,
              .target = static_cast<uint32_t>(random.between(1, deployment_.joined)),
              .token = std::to_string(random.next())};
  if (attempt_.target == attempt_.source)
    attempt_.target = attempt_.source % deployment_.joined + 1;
  const double share = drains ? 1 : 0.6;
  for (uint16_t slot = 0; slot < kSlotCount; slot += kBlockSlots) {
    if (deployment_.decided.at(slot).shard == attempt_.source && random.chance(share))
      attempt_.slots.add({slot, static_cast<uint16_t>(slot + kBlockSlots - 1)});
  }
  if (attempt_.source != 0 && !attempt_.slots.empty()) go_to(Stage::kMigrate);
}

// A command that is refused, or whose outcome is unknown, is sent again.
Step Mover::shard_call(Words args, std::function<void(const Reply&)> then) {
  args.insert(args.begin(), "RAFT.SHARD");
  return {.args = std::move(args),
          .replied =
              [this, then = std::move(then)](const Reply& reply) {
                if (!reply.is_error()) {
                  then(reply);
                } else if (stage_ == Stage::kAbort) {
                  go_to(Stage::kPlan);
                } else if (stage_ == Stage::kPause || !has_code(reply, "TRYAGAIN")) {
                  give_up();
                }
                return std::string();
              },
          .takes_errors = true};
}

Pipeline Mover::next(Random& random) {
  if (stage_ != Stage::kPlan && random.chance(habits_.dies)) {
    ++deployment_.totals.dead_movers;
    go_to(Stage::kPlan);
    return {};
  }
  const std::string slots = attempt_.slots.text();
  switch (stage_) {
    case Stage::kPlan:
      plan(random);
      return {};
    case Stage::kMigrate:
      return {shard_call({"MIGRATE", slots}, [this](const Reply& reply) {
        attempt_.epoch = std::to_string(reply.integer);
        go_to(Stage::kReadTopology);
      })};
    case Stage::kReadTopology:
      return {shard_call({"STATE"}, [this](const Reply& reply) {
        attempt_.topology = record_in(reply).topology.encode();
        go_to(Stage::kLearn);
      })};
    case Stage::kLearn:
      return {shard_call({"LEARN", attempt_.topology}, [this](const Reply&) {
        go_to(attempt_.handed_off ? Stage::kPlan : Stage::kImport);
      })};
    case Stage::kImport:
      return {shard_call({"IMPORT", attempt_.token, slots, attempt_.epoch},
                         [this](const Reply&) { go_to(Stage::kAttach); })};
    case Stage::kAttach:
      return {attach()};
    case Stage::kPause: {
      Step pause = shard_call({"PAUSE", std::to_string(random.between(10, 300))},
                              [this](const Reply&) { go_to(Stage::kFinal); });
      pause.local = true;
      return {pause};
    }
    case Stage::kHandoff:
      return {hand_off()};
    case Stage::kAbort:
      return {shard_call({"MIGRATE", slots}, [this](const Reply&) { go_to(Stage::kPlan); })};
    default:
      return apply(random);
  }
}

// The node may have been deposed without knowing it.
Step Mover::attach() {
  Step step = shard_call({"STATE"}, [this](const Reply&) {
    if (feed_) go_to(Stage::kCopy);
  });
  step.before = [this](SimNode& node) {
    if (feed_ || !test::SlotFeed::may_begin(node.replica())) return;
    feed_.emplace(node.replica(), node.host(), attempt_.slots);
    feed_node_ = &node;
  };
  return step;
}

Pipeline Mover::apply(Random& random) {
  if (attempt_.open_batch.empty()) {
    attempt_.open_batch = {"RAFT.IMPORT",
                           "APPLY",
                           attempt_.token,
                           std::to_string(attempt_.sequence + 1),
                           stage_ == Stage::kCopy ? "copying" : "final",
                           feed_->take().value()};
  }
  Pipeline pipeline;
  if (!attempt_.old_batch.empty() && random.chance(0.2))
    pipeline.push_back({.args = attempt_.old_batch, .takes_errors = true});
  pipeline.push_back({.args = attempt_.open_batch,
                      .replied =
                          [this](const Reply& reply) {
                            if (has_code(reply, "NOIMPORT")) {
                              give_up();
                            } else if (reply.is_error()) {
                              return "a batch of the feed got " + reply.text;
                            } else {
                              after_batch();
                            }
                            return std::string();
                          },
                      .takes_errors = true});
  return pipeline;
}

void Mover::after_batch() {
  Random& random = deployment_.world.random();
  ++attempt_.sequence;
  attempt_.old_batch = std::exchange(attempt_.open_batch, {});
  if (stage_ == Stage::kLinger) return go_to(Stage::kPlan);
  if (stage_ == Stage::kFinal) return go_to(Stage::kHandoff);
  SimNode* const source = deployment_.current_leader(attempt_.source);
  SimNode* const target = deployment_.current_leader(attempt_.target);
  if (source == nullptr || target == nullptr || random.chance(0.4)) return go_to(Stage::kCopy);
  if (std::abs(source->replica().consensus().log_now_ms() -
               target->replica().consensus().log_now_ms()) > kClockDifferenceMsMax) {
    return give_up();
  }
  go_to(random.chance(habits_.skips_pause) ? Stage::kFinal : Stage::kPause);
}

Step Mover::hand_off() {
  const auto compare_keys = [this](SimNode& source) {
    keys_equal_.reset();
    SimNode* const target = deployment_.current_leader(attempt_.target);
    if (target == nullptr) return;
    const data::TimeMs now = source.replica().consensus().log_now_ms();
    keys_equal_ = test::digest_of_slots(source.replica().state(), attempt_.slots, now) ==
                  test::digest_of_slots(target->replica().state(), attempt_.slots, now);
  };
  const auto replied = [this](const Reply& reply) -> std::string {
    Random& random = deployment_.world.random();
    SimCluster::Totals& totals = deployment_.totals;
    if (reply.is_error()) {
      ++totals.refused_handoffs;
      const bool again = has_code(reply, "TRYAGAIN") && ++attempt_.tries < kHandoffTriesMax;
      again ? go_to(Stage::kCopy) : give_up();
      return "";
    }
    ++totals.handoffs;
    totals.compared_handoffs += keys_equal_.has_value();
    attempt_.handed_off = true;
    constexpr Stage kAfterwards[] = {Stage::kPlan, Stage::kLinger, Stage::kReadTopology};
    go_to(kAfterwards[random.below(3)]);
    return keys_equal_.value_or(true) ? "" : "source and target had different keys at a handoff";
  };
  return {.args = {"RAFT.SHARD", "HANDOFF", attempt_.slots.text(), attempt_.epoch,
                   std::to_string(attempt_.target), std::to_string(grant_of(attempt_.target).token),
                   feed_->replication_id(), std::to_string(feed_->offset())},
          .replied = replied,
          .takes_errors = true,
          .before = compare_keys};
}

}  // namespace raftkv::sim
