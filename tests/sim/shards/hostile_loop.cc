#include "tests/sim/shards/hostile_loop.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "base/shard/mover_frames.h"
#include "storage/snapshot/rdb/shift_expiry.h"

namespace raftkv::sim {
namespace {

using ActionKind = client::MoverAction::Kind;
using std::chrono::milliseconds;

constexpr uint64_t kMoverSleepUsMax = 1'500'000;
// A world lasts only some seconds, so these are short.
constexpr uint64_t kMoverRestUsMax = 50'000;
constexpr uint64_t kMoverDelayUsMax = 50'000;
constexpr uint64_t kMoverTimeoutsUs[] = {300'000, 1'000'000, 2'000'000};
// Each report seems to take twice this much longer, so the mover accepts clocks that differ by a
// second, ten times its limit. The target serves only once its clock has caught up.
constexpr milliseconds kClockBlur{450};

bool has_code(const Reply& reply, std::string_view code) {
  return reply.is_error() && reply.text.substr(0, reply.text.find(' ')) == code;
}

milliseconds in_ms(uint64_t us) {
  return milliseconds(us / 1000);
}

client::Reply as_client_reply(const Reply& reply) {
  client::Reply converted{.text = reply.text, .integer = reply.integer, .elements = {}};
  for (const Reply& item : reply.items) converted.elements.push_back(as_client_reply(item));
  return converted;
}

Result<int64_t> result_of(const Reply& reply) {
  if (reply.is_error()) return make_error(ErrorCode::kErrorReply, reply.text);
  return reply.integer;
}

std::string check_batch_reply(const Reply& reply) {
  if (!reply.is_error() || has_code(reply, "NOIMPORT")) return "";
  return "a batch of the feed got " + reply.text;
}

// Leaves out the times of consumers, because SlotFeed reads the feed for stock servers, which lacks
// them.
std::vector<data::StreamId> ids_of_entries_and_groups(const data::Stream& stream) {
  std::vector<data::StreamId> ids{stream.head().last_id, stream.head().max_deleted_id};
  for (auto at = stream.at(0); at; at.next()) ids.push_back(at.id());
  for (const auto& [name, group] : stream.groups().all()) {
    ids.push_back(group.last_id);
    for (auto at = stream.groups().pending(group.number, {}); at; at.next()) ids.push_back(at.id());
  }
  return ids;
}

// Uses Unix times throughout, because the stored times of two shards differ after a clock reset.
auto contents_of_slots(const server::StateMachine& state, const SlotSet& slots, int64_t unix_ms) {
  using Key = std::pair<uint32_t, std::string_view>;
  const data::TimeMs epoch = state.unix_epoch();
  std::map<Key, std::vector<data::StreamId>> streams;
  std::map<Key, std::pair<int64_t, std::string>> others;
  test::for_each_entry_in(state, slots, [&](uint32_t database, const data::Entry& entry) {
    const Key key{database, data::key_of(entry)};
    const data::TimeMs expiry = data::expiry_of(entry);
    if (data::is_due(expiry, unix_ms + epoch)) return;
    if (data::type_of(entry) == data::Type::kStream) {
      streams[key] = ids_of_entries_and_groups(data::view_of<data::Stream>(&entry));
    } else {
      others[key] = {storage::shift_expiry(expiry, -epoch),
                     storage::dump_value(data::share(entry), epoch).str()};
    }
  });
  return std::pair(std::move(streams), std::move(others));
}

}  // namespace

void HostileLoop::node_ends(const SimNode& node) {
  if (feed_ && feed_node_ == &node) feed_->close();
}

// --- the mover's life ----------------------------------------------------------------------------

void HostileLoop::plan(Random& random) {
  end_move();
  if (sharded_.joined < 2) return;
  const uint32_t leaving = sharded_.leaving;
  const bool drains = leaving != 0 && random.chance(0.7);
  const auto any_block =
      static_cast<uint16_t>(random.below(kSlotCount / kBlockSlots) * kBlockSlots);
  client::SlotMove plan{.from = drains ? leaving : sharded_.decided.at(any_block).shard,
                        .to = static_cast<uint32_t>(random.between(1, sharded_.joined))};
  if (plan.to == plan.from) plan.to = plan.from % sharded_.joined + 1;
  const double share = drains ? 1 : 0.6;
  for (uint16_t slot = 0; slot < kSlotCount; slot += kBlockSlots) {
    if (sharded_.decided.at(slot).shard == plan.from && random.chance(share))
      plan.slots.add({slot, static_cast<uint16_t>(slot + kBlockSlots - 1)});
  }
  if (plan.from == 0 || plan.slots.empty()) return;
  move_ = {.plan = plan,
           .map = sharded_.decided,
           .timeout_us = kMoverTimeoutsUs[random.below(std::size(kMoverTimeoutsUs))],
           .overlooks_movers = random.chance(habits_.overlooks_movers)};
  const milliseconds timeout = in_ms(move_.timeout_us);
  mover_.emplace(plan, client::Mover::Limits{timeout, timeout}, random.next());
  step_mover();
}

void HostileLoop::step_mover() {
  Random& random = sharded_.world.random();
  const uint64_t now_us = sharded_.world.now_us();
  move_.seen.now = in_ms(now_us);
  Result<client::MoverAction> action = mover_->next(move_.seen);
  if (action && action->kind == ActionKind::kDone) check_target_serves();
  if (!action || action->kind == ActionKind::kDone) return end_move();
  // So the next move often begins before the target has heard of this one.
  const bool has_handed_off = std::exchange(move_.has_just_handed_off, false);
  if (random.chance(has_handed_off ? 0.5 : habits_.dies)) {
    ++sharded_.totals.dead_movers;
    return end_move();
  }
  move_.action = *std::move(action);
  move_.next_read = 1;
  sharded_.totals.repeated_attempts += !move_.action.warning.empty();
  if (move_.action.kind == ActionKind::kCopySnapshot)
    link_ = {.token = move_.action.token, .ignores_end = random.chance(0.5)};
  wake_us_ = now_us + std::min<uint64_t>(move_.action.delay.count() * 1000, kMoverDelayUsMax);
  if (random.chance(habits_.sleeps)) wake_us_ += random.below(kMoverSleepUsMax);
  move_.seen.began_at = in_ms(wake_us_);
  deadline_us_ = wake_us_ + move_.action.pause.count() * 1000 +
                 (move_.action.kind == ActionKind::kReadAll ? kMoverDelayUsMax : move_.timeout_us);
}

void HostileLoop::complete(Result<int64_t> result) {
  if (move_.action.kind == ActionKind::kReadAll && move_.next_read++ < sharded_.joined) return;
  move_.seen.result = std::move(result);
  step_mover();
}

void HostileLoop::end_move() {
  mover_.reset();
  feed_.reset();
  wake_us_ = sharded_.world.now_us() + sharded_.world.random().below(kMoverRestUsMax);
}

// By now another mover may have taken the slots away again.
void HostileLoop::check_target_serves() {
  ++sharded_.totals.finished_moves;
  for (uint16_t slot = 0; slot < kSlotCount; slot += kBlockSlots) {
    if (move_.plan.slots.contains(slot) &&
        sharded_.owned_epochs[{move_.plan.to, slot}] <= move_.map.at(slot).epoch) {
      return fail_(
          fmt::format("a mover is done, but shard {} has not got slot {}", move_.plan.to, slot));
    }
  }
}

// --- actions -------------------------------------------------------------------------------------

uint32_t HostileLoop::shard() const {
  if (stray_) return stray_->shard;
  if (!mover_) return 0;
  switch (move_.action.kind) {
    case ActionKind::kReadAll:
      return move_.next_read;
    case ActionKind::kCopySnapshot:
      return feed_ ? move_.plan.to : move_.plan.from;
    case ActionKind::kCatchUp:
    case ActionKind::kFinalBatch:
      return move_.plan.to;
    default:
      return move_.action.shard;
  }
}

// Until its deadline, an action is sent again if it was refused or its outcome is unknown.
Pipeline HostileLoop::next(Random& random) {
  if (stray_) return {std::exchange(stray_, std::nullopt)->step};
  const ActionKind kind = move_.action.kind;
  if (!mover_) {
    plan(random);
  } else if (kind == ActionKind::kCloseLink) {
    feed_.reset();
    complete(0);
  } else if (sharded_.world.now_us() >= deadline_us_) {
    complete(make_error(ErrorCode::kTimedOut, "timed out"));
  } else if (kind == ActionKind::kRead || kind == ActionKind::kFind ||
             kind == ActionKind::kReadAll) {
    return {read()};
  } else if (kind == ActionKind::kCall) {
    return {call()};
  } else if (kind != ActionKind::kCallLeader) {
    return feed_ ? apply(random) : Pipeline{attach()};
  } else if (move_.action.command[1] == "HANDOFF") {
    return {hand_off()};
  } else if (random.chance(habits_.skips_pause)) {
    complete(feed_->offset());
  } else {
    return {pause()};
  }
  return {};
}

Step HostileLoop::read() {
  const auto replied = [this, shard = shard(),
                        asked_us = sharded_.world.now_us()](const Reply& reply) {
    client::ShardReport& report = move_.seen.reports[shard];
    report = client::parse_shard_report(as_client_reply(reply), in_ms(asked_us) - kClockBlur,
                                        in_ms(sharded_.world.now_us()) + kClockBlur)
                 .value();
    if (move_.overlooks_movers) hide_other_movers(report);
    if (!habits_.knows_rules) report.change_rules.clear();
    // After a handoff, this must not give the target the slots.
    if (shard == move_.plan.from && sharded_.world.random().chance(0.1)) {
      stray_ = {
          move_.plan.to,
          {.args = {"RAFT.SHARD", "LEARN", report.record.topology.encode()}, .takes_errors = true}};
    }
    complete(0);
    return std::string();
  };
  return {.args = {"RAFT.SHARD", "STATE"}, .replied = replied};
}

void HostileLoop::hide_other_movers(client::ShardReport& report) const {
  report.import_idle_ms = client::kMoverSilence.count();
  if ((report.record.importing & move_.plan.slots).empty()) report.record.importing = {};
}

Step HostileLoop::call() {
  return {.args = move_.action.command,
          .replied =
              [this](const Reply& reply) {
                if (!has_code(reply, "TRYAGAIN")) complete(result_of(reply));
                return std::string();
              },
          .takes_errors = true};
}

// This and hand_off() follow redirects, so they may reach another leader than the feed's.
Step HostileLoop::pause() {
  const auto replied = [this](const Reply& reply) {
    const bool lies = !reply.is_error() && feed_->ended() && link_.ignores_end;
    complete(lies ? Result<int64_t>(feed_->offset()) : result_of(reply));
    return std::string();
  };
  return {.args = move_.action.command,
          .replied = replied,
          .lost = std::bind_front(&HostileLoop::lose_leader, this),
          .local = true,
          .takes_errors = true};
}

Step HostileLoop::hand_off() {
  const auto compare_keys = [this](SimNode& source) {
    keys_equal_.reset();
    SimNode* const target = sharded_.current_leader(move_.plan.to);
    if (target == nullptr) return;
    const server::StateMachine& state = source.replica().state();
    const int64_t now = source.replica().consensus().log_now_ms() - state.unix_epoch();
    keys_equal_ = contents_of_slots(state, move_.plan.slots, now) ==
                  contents_of_slots(target->replica().state(), move_.plan.slots, now);
  };
  const auto replied = [this](const Reply& reply) -> std::string {
    SimCluster::Totals& totals = sharded_.totals;
    ++(reply.is_error() ? totals.refused_handoffs : totals.handoffs);
    totals.outdated_handoffs += reply.text.contains("change stream");
    if (!reply.is_error()) {
      if (!keys_equal_.value_or(true)) return "source and target had different keys at a handoff";
      move_.has_just_handed_off = true;
      totals.compared_handoffs += keys_equal_.has_value();
      if (sharded_.world.random().chance(0.3)) {
        stray_ = {move_.plan.to,
                  {.args = next_batch(), .replied = check_batch_reply, .takes_errors = true}};
      }
    }
    complete(result_of(reply));
    return "";
  };
  return {.args = move_.action.command,
          .replied = replied,
          .lost = std::bind_front(&HostileLoop::lose_leader, this),
          .takes_errors = true,
          .before = compare_keys};
}

// A command that may have been executed is not sent again.
void HostileLoop::lose_leader(bool maybe_executed) {
  if (maybe_executed) deadline_us_ = 0;
}

// --- the link ------------------------------------------------------------------------------------

// The node may have been deposed without knowing it.
Step HostileLoop::attach() {
  return {.args = {"RAFT.SHARD", "STATE"}, .before = [this](SimNode& node) {
            if (feed_ || !test::SlotFeed::may_begin(node.replica())) return;
            feed_.emplace(node.replica(), node.host(), move_.plan.slots);
            feed_node_ = &node;
          }};
}

Pipeline HostileLoop::apply(Random& random) {
  if (link_.open_batch.empty()) {
    link_.open_batch = next_batch();
    if (feed_->ended() && (!link_.ignores_end || lacks_writes())) {
      complete(std::unexpected("the link has ended"));
      return {};
    }
  }
  Pipeline pipeline;
  if (!old_batch_.empty() && random.chance(0.2))
    pipeline.push_back({.args = old_batch_, .takes_errors = true});
  pipeline.push_back({.args = link_.open_batch,
                      .replied =
                          [this](const Reply& reply) {
                            reply.is_error() ? complete(result_of(reply)) : after_batch();
                            return check_batch_reply(reply);
                          },
                      .takes_errors = true});
  return pipeline;
}

Words HostileLoop::next_batch() {
  std::string commands = feed_->take().value();
  const ActionKind kind = move_.action.kind;
  const bool is_final =
      kind != ActionKind::kCopySnapshot && kind != ActionKind::kCatchUp && !lacks_writes();
  return {"RAFT.IMPORT",
          "APPLY",
          link_.token,
          std::to_string(link_.sequence + 1),
          std::string(is_final ? mover_frame::kFinalBatch : "copying"),
          std::move(commands)};
}

void HostileLoop::after_batch() {
  ++link_.sequence;
  old_batch_ = std::exchange(link_.open_batch, {});
  if (lacks_writes()) return;
  move_.seen.link = {.caught_up = sharded_.world.random().chance(0.7),
                     .replication_id = feed_->replication_id(),
                     .offset = feed_->offset()};
  complete(0);
}

}  // namespace raftkv::sim
