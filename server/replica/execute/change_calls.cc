// An item's part in change streams: the checks of RAFT.CHANGES that only the leader makes, and the
// events that follow the item's commands.
#include <fmt/format.h>

#include <algorithm>

#include "base/printable_key.h"
#include "server/command/admin/changes_command.h"
#include "server/replica/execute/change_writer.h"
#include "server/replica/execute/item.h"

namespace raftkv::server {
namespace {

// Empty if an existing key may become a change stream; else the error.
std::string validate_adoption(const data::Entry& entry, int64_t unix_ms) {
  // Readers in JavaScript and Lua hold event numbers in doubles.
  constexpr uint64_t kNumberMax = uint64_t{1} << 53;
  const auto refuse = [&entry](std::string_view reason) {
    return fmt::format(
        "ERR cannot use {} as a change stream because {}; delete the key or choose "
        "another name",
        printable_key(data::key_of(entry)), reason);
  };
  if (data::type_of(entry) != data::Type::kStream) return refuse("it holds another type");
  if (data::expiry_of(entry) != data::kNoExpiry) return refuse("it has a TTL");
  const auto stream = data::view_of<data::Stream>(&entry);
  const data::StreamId last = stream.head().last_id;
  if (last.ms > static_cast<uint64_t>(unix_ms)) return refuse("its last ID is in the future");
  if (last.seq > kNumberMax) return refuse("the sequence number of its last ID exceeds 2^53");
  return validate_change_groups(stream);
}

}  // namespace

void Item::change_rule(const CommandSpec& spec, Args args, uint32_t database,
                       resp::ReplyWriter& reply, const Caller& caller) {
  depend_on_all();
  if (spec.cluster_version > state_.cluster_version())
    return on_result(RunResult::kNeedsUpgrade, spec, args);
  if (const auto slot = foreign_slot(spec, args)) return stop(state_.shard().redirect(*slot));
  const ChangeRules& rules = state_.change_rules();
  const size_t index = rules.index_of({database, args[kChangeStreamAt]});
  const bool sets = spec.operation == StateOperation::kSetChangeRule;
  const bool existed = index != rules.size();
  const ChangeRule old = existed ? rules.at(index) : ChangeRule();
  const ChangeRule rule = sets ? *parse_change_rule(args, database) : old;
  if (sets) {
    if (const std::string error = validate_rule(rule); !error.empty()) return stop(error);
  }
  run_write(spec, args, database, reply, caller);
  if (!wrote()) return;
  audit(acl::Audit::describe(requester_->client, spec, args));
  ChangeWriter writer(*this, state_, rule);
  if (sets && existed) writer.trim();  // for a lower MAXBYTES, or the end of KEEP
  // Readers resynchronize after a `start`, which a change of the limit must not force upon them.
  if (sets && existed && rule.gives_events_of(old)) return;
  writer.write_marker(sets ? "start" : "end");
}

std::string Item::validate_rule(const ChangeRule& rule) const {
  if (state_.in_import_mode())
    return "ERR cannot create a change stream during a migration; retry after the cutover";
  if (!rule.lies_within(state_.shard().record().owned())) {
    return fmt::format(
        "ERR the rule covers slots {}, but shard {} does not own all of them; use a prefix with a "
        "hash tag, or 'raftkv-cli changes create --parts'",
        SlotSet(rule.slots).text(), state_.shard().number());
  }
  const data::Entry* entry = state_.keyspace(rule.database).find_stored(rule.stream);
  if (entry != nullptr && !state_.change_rules().is_stream({rule.database, rule.stream})) {
    std::string error = validate_adoption(*entry, clock_.now - state_.unix_epoch());
    if (!error.empty()) return error;
  }
  return validate_rule_limits({&rule, 1});
}

// Empty if the shard has room for the `added` rules, which may replace existing ones.
std::string Item::validate_rule_limits(std::span<const ChangeRule> added) const {
  for (const ChangeRule& rule : added) {
    if (rule.database >= state_.database_count())
      return fmt::format("ERR database {} does not exist; increase --databases", rule.database);
  }
  const Result<> fits = check_rule_limits(state_.change_rules().within(SlotSet::all()), added,
                                          memory_.limits().smallest());
  return fits ? "" : "ERR " + fits.error().text;
}

size_t Item::append_change_events() {
  const size_t used = memory_.used();
  if (!changes_.violation().empty()) stop(changes_.violation());
  for (const size_t rule : changes_.affected()) {
    if (stopped()) break;
    ChangeWriter(*this, state_, state_.change_rules().at(rule))
        .write(changes_.finish(rule), ceiling_.has_value());
  }
  // A refusal may be due to a rule or to events that are not committed yet.
  if (stopped()) depend_on_all();
  changes_.clear();
  return std::max(memory_.used(), used) - used;
}

void Item::run_on_change_stream(const ChangeRule& rule, const CommandSpec& spec, Args args) {
  const size_t limit = consensus_.options().command_bytes_max;
  if (ceiling_ && records_.size() + encoded_size(args) > limit) {
    stop(fmt::format(
        "ERR the command and its events for the change stream {} would exceed "
        "--max_entry_bytes={}. No changes were made; split the command or increase the limit on "
        "every node",
        printable_key(rule.stream), limit));
  }
  if (stopped()) return;
  const MemoryClass of_commands = memory_class_;
  unread_reply_.clear();
  resp::ReplyWriter reply(unread_reply_);
  run_write(spec, args, rule.database, reply,
            {.listener = observers_.listener(),
             .ceiling = ceiling_ ? &*ceiling_ : nullptr,
             .recorder = recorder_.this_if_recording()});
  memory_class_ = of_commands;
  if (const std::string_view text = unread_reply_.text(); text.starts_with('-'))
    stop(text.substr(1, text.find('\r') - 1));
}

}  // namespace raftkv::server
