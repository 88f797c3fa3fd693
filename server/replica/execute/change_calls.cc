// An item's part in change streams: the checks of RAFT.CHANGES that only the leader makes, and the
// events that follow the item's commands.
#include <fmt/format.h>

#include <algorithm>

#include "base/printable_key.h"
#include "base/text/reply_markers.h"
#include "server/command/acl/user.h"
#include "server/command/admin/changes_command.h"
#include "server/command/connection/access.h"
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

// Empty unless setting `rule` in the place of `old` is probably a mistake.
std::string change_rule_warning(const ChangeRule& rule, const ChangeRule& old) {
  const std::string name = printable_key(rule.stream);
  if (rule.prefix.ends_with('*') && rule.prefix != old.prefix) {
    return fmt::format("The PREFIX of the change stream {} ends with '*', which is not a wildcard.",
                       name);
  }
  const bool widens = rule.prefix.empty() && !old.prefix.empty();
  if (!widens && (rule.keep || !old.keep)) return "";
  return fmt::format(
      "The change stream {} {}. If that was not intended, set its rule again. Use UPDATE to keep "
      "the options that you omit.",
      name, widens ? "now reports all keys" : "no longer has KEEP");
}

bool may_read_and_write(const acl::User* user, const WrappedCommand& call, std::string_view key) {
  return user != nullptr && std::ranges::any_of(user->selectors(), [&](const acl::Selector& one) {
           return one.permits_command(*call.spec, call.args) &&
                  one.permits_key(key, acl::kMayRead) && one.permits_key(key, acl::kMayWrite);
         });
}

}  // namespace

// These commands both return events and take them from a group, but Redis requires only one of the
// two rights for each. That is not enough for a stream that holds the values of other keys.
bool Item::admits_consumer(const CommandSpec& spec, Args args, uint32_t database) {
  const WrappedCommand call = unwrap(spec, args);
  const std::string_view name = call.spec->name;
  if (requester_ == nullptr || (name != "xreadgroup" && name != "xclaim" && name != "xautoclaim"))
    return true;
  const acl::Login& login = requester_->client.login;
  if (login.user_id == acl::kOperatorId) return true;
  const acl::Users& users = state_.users();
  for_each_key(spec, args, [&](std::string_view key) {
    if (stopped() || !state_.change_rules().is_stream({database, key})) return;
    const auto permits = [&](const acl::UserRef& user) {
      return may_read_and_write(user.get(), call, key);
    };
    const auto* const in_flight = users.in_flight(login.user);
    if (permits(users.in_force().find(login.user)) &&
        (in_flight == nullptr || std::ranges::all_of(*in_flight, permits)))
      return;
    requester_->host.services.access().record(requester_->host.node, requester_->client,
                                              {acl::Denial::Reason::kKey, call.spec, key},
                                              "toplevel");
    depend_on_all();
    stop(
        "NOPERM the consumer groups of a change stream require both read and write access to its "
        "key. No changes were made");
  });
  return !stopped();
}

// Each rule adds its own event for a key, so deleting keys may take more memory than it frees.
bool Item::change_streams_overflow() const {
  const size_t margin = memory_.limits().smallest() / 8;
  if (margin == 0 || memory_.used() <= memory_.limits().smallest() + margin) return false;
  size_t excess = 0;
  for (size_t index = 0; index < state_.change_rules().size(); ++index) {
    const ChangeRule& rule = state_.change_rules().at(index);
    if (is_blocked(rule, state_.databases()))
      excess += stream_of(rule, state_.databases()).entries_memory() - rule.bytes_max;
  }
  return excess > margin;
}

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
  const auto words = sets ? change_rule_for_log(args, existed ? &old : nullptr)
                          : std::vector<std::string>(args.begin(), args.end());
  if (!words) return stop(words.error().text);
  const std::vector<std::string_view> logged(words->begin(), words->end());
  const ChangeRule rule = sets ? *parse_change_rule(logged, database) : old;
  if (sets) {
    if (const std::string error = validate_rule(rule); !error.empty()) return stop(error);
    if (is_rule_dry_run(args)) return reply.ok();
  }
  run_write(spec, logged, database, reply, caller);
  if (!wrote()) return;
  audit(acl::Audit::describe(requester_->client, spec, args));
  if (const std::string warning = change_rule_warning(rule, old); !warning.empty())
    observers_.defer([this, warning] { consensus_.events().log_change_rule_warning(warning); });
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
    stop_at_entry_limit(fmt::format("the command and its events for the change stream {}",
                                    printable_key(rule.stream)),
                        records_.size() + encoded_size(args));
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
