#include "tests/sim/changes/change_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <initializer_list>
#include <span>
#include <vector>

namespace raftkv::sim {
namespace {

template <typename T>
T one_of(Random& random, std::initializer_list<T> choices) {
  return choices.begin()[random.below(choices.size())];
}

Pipeline in_database_of(const StreamPlan& plan, Pipeline pipeline) {
  if (plan.database != 0)
    pipeline.insert(pipeline.begin(), plain({"SELECT", std::to_string(plan.database)}));
  return pipeline;
}

Words draw_rule_command(Random& random, const StreamPlan& plan) {
  Words args = {"RAFT.CHANGES", "SET", plan.name, "MAXBYTES", one_of(random, {"4096", "6000"})};
  const auto maybe = [&](double chance, const Words& option) {
    if (random.chance(chance)) args.insert(args.end(), option.begin(), option.end());
  };
  maybe(0.4, {"PREFIX", one_of<std::string>(random, {"c", "c:" + plan.tag, "mortal", "account:"})});
  maybe(0.25, {"ONLY", one_of(random, {"expired", "put", "put,del", "del,expired,evicted"})});
  maybe(0.7, {"VALUES", one_of(random, {"2", "50", "200"})});
  maybe(0.3, {"KEEP"});
  // Random moves would split nearly every wide range, and so be refused.
  const int reach = plan.sharded ? one_of(random, {100, 500, 1500}) : kSlotCount / 3;
  const int slot = key_slot(plan.name);
  maybe(plan.sharded ? 0.95 : 0.2, {"SLOTS", fmt::format("{}-{}", std::max(slot - reach, 0),
                                                         std::min(slot + reach, kSlotCount - 1))});
  return args;
}

// Completes an XREAD or XREADGROUP.
Step read_events(Random& random, Words args, const StreamPlan& plan, const std::string& after) {
  const bool blocks = random.chance(0.3);
  if (blocks) args.insert(args.end(), {"BLOCK", "100"});
  if (random.chance(0.3)) args.insert(args.end(), {"COUNT", "10"});
  args.insert(args.end(), {"STREAMS", plan.name, after});
  return {.args = std::move(args), .waits = [](uint64_t, bool) {}, .local = blocks};
}

// A pending event that was deleted has no fields.
std::vector<ChangeEvent> events_in(const Reply& reply) {
  std::vector<ChangeEvent> events;
  if (reply.is_nil()) return events;
  for (const Reply& entry : reply.items.at(0).items.at(1).items) {
    events.push_back({entry.items.at(0).text, {}});
    for (const Reply& word : entry.items.at(1).items) events.back().fields.push_back(word.text);
  }
  return events;
}

bool is_committed(const ChangeEvent& event, const StreamShadow& shadow) {
  const uint64_t index = event.number() - 1;
  return index < shadow.events().size() && shadow.events()[index] == event;
}

}  // namespace

// A rule is refused before an upgrade, and if its range is in several shards.
Pipeline RuleAdmin::next(Random& random) {
  if (has_rule_ && random.chance(0.95)) return {};
  const bool sets = plan_.permanent || random.chance(0.7);
  Step step{
      .args = sets ? draw_rule_command(random, plan_) : Words{"RAFT.CHANGES", "DEL", plan_.name},
      .replied = [this, sets](const Reply&) { return has_rule_ = sets, std::string(); },
      .may_fail = true};
  return in_database_of(plan_, {std::move(step)});
}

// --- writers -------------------------------------------------------------------------------------

Pipeline ChangeMaker::next(Random& random) {
  const StreamPlan& plan = shadow_.plan();
  if (plan.permanent && !shadow_.events().empty() && random.chance(0.05))
    return in_database_of(plan, {forge(random)});
  Pipeline pipeline;
  for (size_t count = random.between(1, 5); count > 0; --count)
    pipeline.push_back({.args = write(random), .takes_errors = true});
  if (random.chance(0.3)) {
    pipeline.insert(pipeline.begin(), plain({"MULTI"}));
    pipeline.push_back({.args = {"EXEC"}, .takes_errors = true});
  }
  return in_database_of(plan, std::move(pipeline));
}

Words ChangeMaker::write(Random& random) const {
  const StreamPlan& plan = shadow_.plan();
  const std::vector<ChangeEvent>& events = shadow_.events();
  if (!plan.flush_command.empty() && random.chance(0.01)) return {plan.flush_command};
  if (plan.trimmed_by_clients && !events.empty() && random.chance(0.03)) {
    const std::string& id = events.rbegin()[random.below(std::min<size_t>(events.size(), 20))].id;
    return one_of<Words>(random, {{"XDEL", plan.name, id}, {"XTRIM", plan.name, "MINID", id}});
  }
  const std::string key = fmt::format("c:{}{}", plan.tag, random.below(5));
  const std::string other = fmt::format("c:{}{}", plan.tag, random.below(5));
  const std::string ttl = std::to_string(random.between(1, 100));
  const std::string value = ttl + std::string(random.below(150), 'v');
  return one_of<Words>(random, {{"SET", key, value, "PX", ttl},
                                {"MSET", key, value, other, ttl},
                                {"MSETEX", "2", key, value, other, ttl, "PX", ttl},
                                {"APPEND", key, ttl},
                                {"HSETEX", key, "PX", ttl, "FIELDS", "1", other, value},
                                {"PEXPIRE", key, ttl},
                                {"RENAME", key, other},
                                {"COPY", key, other, "REPLACE"},
                                {"DEL", key, other}});
}

Step ChangeMaker::forge(Random& random) {
  const std::string& name = shadow_.plan().name;
  return {.args = one_of<Words>(random, {{"XADD", name, "*", "op", "forged"},
                                         {"SET", name, "forged"},
                                         {"PEXPIRE", name, "1"},
                                         {"DEL", name}}),
          .replied =
              [this](const Reply& reply) {
                totals_.refused_forgeries += reply.is_error();
                return reply.is_error() ? "" : "a client has written to a change stream";
              },
          .takes_errors = true};
}

// --- readers -------------------------------------------------------------------------------------

Pipeline StreamReader::next(Random& random) {
  const std::string after = last_ == 0 ? "0" : shadow_.events()[last_ - 1].id;
  Step step = read_events(random, {"XREAD"}, shadow_.plan(), after);
  step.replied = std::bind_front(&StreamReader::receive, this);
  step.local = true;
  return in_database_of(shadow_.plan(), {plain({"READONLY"}), std::move(step)});
}

std::string StreamReader::receive(const Reply& reply) {
  for (const ChangeEvent& event : events_in(reply)) {
    if (!is_committed(event, shadow_)) return "XREAD got the uncommitted event " + event.id;
    const uint64_t previous = event.number() - 1;
    if (previous < last_ || previous > std::max(last_, shadow_.newest_deleted()))
      return fmt::format("XREAD got event {} after number {}", event.id, last_);
    ++totals_.read_events;
    totals_.read_jumps += previous != last_;
    last_ = event.number();
  }
  return "";
}

Pipeline GroupReader::next(Random& random) {
  const StreamPlan& plan = shadow_.plan();
  if (leaving_) {
    const auto left = [this](const Reply&) { return leaving_ = false, std::string(); };
    return in_database_of(plan, {{.args = {"XGROUP", "DESTROY", plan.name, group_},
                                  .replied = left,
                                  .takes_errors = true}});
  }
  Pipeline pipeline;
  if (!progress_.has_group)
    pipeline.push_back(
        {.args = {"XGROUP", "CREATE", plan.name, group_, "0"}, .takes_errors = true});
  if (Words args = std::exchange(progress_.unacknowledged, {}); !args.empty()) {
    args.insert(args.begin(), {"XACK", plan.name, group_});
    pipeline.push_back(
        {.args = std::move(args), .lost = [this](bool) { progress_.reads_pending = true; }});
  }
  pipeline.push_back(read(random));
  return in_database_of(plan, std::move(pipeline));
}

Step GroupReader::read(Random& random) {
  const bool pending = progress_.reads_pending;
  Step step = read_events(random, {"XREADGROUP", "GROUP", group_, "consumer"}, shadow_.plan(),
                          pending ? "0" : ">");
  // A deposed leader may answer a blocked read with a timeout.
  const bool reaches_end = !pending && !step.local && std::ranges::count(step.args, "COUNT") == 0;
  step.takes_errors = true;
  step.lost = [this](bool maybe) { progress_.reads_pending |= maybe; };
  step.replied = [this, pending, reaches_end,
                  committed = shadow_.events().size()](const Reply& reply) {
    if (reply.is_error()) return lose_group(reply);
    // A new group gets no `gap` for events that were deleted before it existed.
    if (!std::exchange(progress_.has_group, true)) progress_.announced = shadow_.newest_deleted();
    const std::string wrong = receive(reply);
    if (pending && progress_.unacknowledged.empty()) progress_.reads_pending = false;
    return wrong.empty() && reaches_end ? check_complete(committed) : wrong;
  };
  return step;
}

std::string GroupReader::lose_group(const Reply& error) {
  const uint64_t last = std::exchange(progress_, {}).last;
  const auto is_flush = [](const ChangeEvent& event) { return event.field("op") == "flush"; };
  const bool expected =
      last == 0 || std::ranges::any_of(std::span(shadow_.events()).subspan(last), is_flush);
  return expected ? "" : "without a flush, XREADGROUP got " + error.text;
}

std::string GroupReader::receive(const Reply& reply) {
  Progress& at = progress_;
  for (const ChangeEvent& event : events_in(reply)) {
    const uint64_t number = event.number();
    if (at.last != 0 && number > at.last + 1) at.missed = number - 1;
    at.last = std::max(at.last, number);
    at.unacknowledged.push_back(event.id);
    if (event.fields.empty()) {
      // If a client deletes a pending event, the missing fields are the only announcement.
      uint64_t& newest = shadow_.plan().trimmed_by_clients ? at.announced : at.missed;
      newest = std::max(newest, number);
      continue;
    }
    if (!is_committed(event, shadow_)) return "a group got the uncommitted event " + event.id;
    ++totals_.group_events;
    if (event.field("group") == group_)
      at.announced = std::max<uint64_t>(at.announced, std::stoull(event.field("through").value()));
  }
  return "";
}

std::string GroupReader::check_complete(uint64_t committed) {
  Progress& at = progress_;
  if (at.last != 0 && at.last < committed) at.missed = committed;
  if (at.missed > at.announced) {
    return fmt::format("the group {} of {} has missed event {} without a gap", group_,
                       shadow_.plan().name, at.missed);
  }
  totals_.announced_gaps += std::exchange(at.missed, 0) != 0;
  return "";
}

}  // namespace raftkv::sim
