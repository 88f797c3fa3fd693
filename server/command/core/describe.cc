#include "server/command/core/describe.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "base/text/split.h"
#include "server/command/core/local_text.h"
#include "server/command/core/modules.h"

namespace raftkv::server {
namespace {

struct NamedBit {
  uint64_t bit;
  std::string_view name;
};

// Follows from the group, so no declaration has it.
constexpr CommandFlags kOfModule = CommandFlags{1} << 63;

constexpr NamedBit kFlagNames[] = {
    {kWrite, "write"},
    {kReadonly, "readonly"},
    {kDenyOom, "denyoom"},
    {kOfModule, "module"},
    {kAdmin, "admin"},
    {kPubsub, "pubsub"},
    {kNoScript, "noscript"},
    {kBlocking, "blocking"},
    {kLoading, "loading"},
    {kStale, "stale"},
    {kSkipMonitor, "skip_monitor"},
    {kSkipSlowlog, "skip_slowlog"},
    {kFast, "fast"},
    {kNoAuth, "no_auth"},
    {kNoMulti, "no_multi"},
    {kAllowBusy, "allow_busy"},
    {kNoAsyncLoading, "no_async_loading"},
    {kNoMandatoryKeys, "no_mandatory_keys"},
    {kMovableKeys, "movablekeys"},
};

constexpr NamedBit kAccessNames[] = {
    {kKeyRo, "RO"},          {kKeyRw, "RW"},         {kKeyOw, "OW"},
    {kKeyRm, "RM"},          {kKeyAccess, "access"}, {kKeyUpdate, "update"},
    {kKeyInsert, "insert"},  {kKeyDelete, "delete"}, {kKeyVariable, "variable_flags"},
    {kKeyNotKey, "not_key"},
};

std::vector<std::string_view> set_bit_names(uint64_t bits, std::span<const NamedBit> names) {
  std::vector<std::string_view> result;
  for (const NamedBit& named : names) {
    if (bits & named.bit) result.push_back(named.name);
  }
  return result;
}

constexpr const char* arg_type_name(ArgType type) {
  switch (type) {
    case ArgType::kKey:
      return "key";
    case ArgType::kString:
      return "string";
    case ArgType::kInteger:
      return "integer";
    case ArgType::kDouble:
      return "double";
    case ArgType::kUnixTime:
      return "unix-time";
    case ArgType::kPattern:
      return "pattern";
    case ArgType::kPureToken:
      return "pure-token";
    case ArgType::kOneOf:
      return "oneof";
    case ArgType::kBlock:
      return "block";
  }
  std::unreachable();
}

void reply_statuses(resp::ReplyWriter& reply, const std::vector<std::string_view>& names) {
  reply.set(names.size());
  for (const std::string_view name : names) reply.simple(name);
}

bool is_container(const CommandSpec& spec) {
  return !spec.subcommands.empty();
}

// --- keys -----------------------------------------------------------------------------------

void reply_integers(resp::ReplyWriter& reply,
                    std::initializer_list<std::pair<std::string_view, int64_t>> pairs) {
  reply.map(pairs.size());
  for (const auto& [name, value] : pairs) {
    reply.bulk(name);
    reply.integer(value);
  }
}

// Writes a name, and the beginning of its value: a map with "type" and "spec". The value of "spec"
// must be written next.
void reply_key_spec_part_header(resp::ReplyWriter& reply, std::string_view name,
                                std::string_view type) {
  reply.bulk(name);
  reply.map(2);
  reply.bulk("type");
  reply.bulk(type);
  reply.bulk("spec");
}

void reply_begin_search(resp::ReplyWriter& reply, const KeySpec& range) {
  if (range.keyword == nullptr) {
    reply_key_spec_part_header(reply, "begin_search", "index");
    return reply_integers(reply, {{"index", range.first}});
  }
  reply_key_spec_part_header(reply, "begin_search", "keyword");
  reply.map(2);
  reply.bulk("keyword");
  reply.bulk(range.keyword);
  reply.bulk("startfrom");
  reply.integer(range.first);
}

void reply_key_spec(resp::ReplyWriter& reply, const KeySpec& range) {
  reply.map(3);
  reply.bulk("flags");
  reply_statuses(reply, key_access_names(range.access));
  if (range.first == 0) {
    for (const char* part : {"begin_search", "find_keys"}) {
      reply_key_spec_part_header(reply, part, "unknown");
      reply.map(0);
    }
    return;
  }
  reply_begin_search(reply, range);
  if (range.counted) {
    reply_key_spec_part_header(reply, "find_keys", "keynum");
    reply_integers(reply, {{"keynumidx", 0}, {"firstkey", 1}, {"keystep", range.step}});
  } else {
    reply_key_spec_part_header(reply, "find_keys", "range");
    reply_integers(reply,
                   {{"lastkey", range.last}, {"keystep", range.step}, {"limit", range.limit}});
  }
}

// --- documentation --------------------------------------------------------------------------

// Name and value pairs of a map whose size is known only at its end.
class PairList {
 public:
  explicit PairList(resp::Protocol protocol) : writer_(bytes_, protocol) {}

  // The caller must write the value next.
  resp::ReplyWriter& begin_pair(std::string_view name) {
    ++pairs_;
    writer_.bulk(name);
    return writer_;
  }

  void text(std::string_view name, std::string_view value) { begin_pair(name).bulk(value); }

  void write_to(resp::ReplyWriter& reply) const {
    reply.map(pairs_);
    reply.buffer().text().append(bytes_.text());
  }

 private:
  resp::ReplyBuffer bytes_;
  resp::ReplyWriter writer_;
  size_t pairs_ = 0;
};

std::vector<std::string_view> argument_flags(const ArgDoc& argument) {
  constexpr NamedBit kNames[] = {{ArgDoc::kOptional, "optional"},
                                 {ArgDoc::kMultiple, "multiple"},
                                 {ArgDoc::kMultipleToken, "multiple_token"}};
  return set_bit_names(argument.flags, kNames);
}

// Writes arguments of one level. `keys_seen` counts the keys met so far: the first belongs to the
// first key spec, the second to the second, and any further ones to the last.
void reply_arguments(resp::ReplyWriter& reply, std::span<const ArgDoc> arguments,
                     size_t key_spec_count, size_t& keys_seen) {
  reply.array(arguments.size());
  for (const ArgDoc& argument : arguments) {
    PairList pairs(reply.protocol());
    pairs.text("name", argument.name);
    pairs.text("type", arg_type_name(argument.type));
    const ArgType type = argument.type;
    // Both patterns of SORT name keys of the second key spec.
    const bool names_keys = type == ArgType::kPattern && key_spec_count > 1;
    if (type == ArgType::kKey || names_keys) {
      const size_t range =
          std::min(names_keys ? 1 : keys_seen, std::max<size_t>(key_spec_count, 1) - 1);
      pairs.begin_pair("key_spec_index").integer(static_cast<int64_t>(range));
      keys_seen = range + 1;
    }
    if (argument.token) pairs.text("token", argument.token);
    if (argument.flags) reply_statuses(pairs.begin_pair("flags"), argument_flags(argument));
    if (!argument.children.empty()) {
      reply_arguments(pairs.begin_pair("arguments"), argument.children, key_spec_count, keys_seen);
    }
    pairs.write_to(reply);
  }
}

}  // namespace

std::string NamedCommand::full_name() const {
  return parent ? std::string(parent->name) + "|" + spec->name : std::string(spec->name);
}

NamedCommand find_by_full_name(const CommandTable& table, std::string_view full_name) {
  const size_t bar = full_name.find('|');
  const CommandSpec* command = table.find(full_name.substr(0, bar));
  if (!command || bar == std::string_view::npos) return {nullptr, command};
  return {command, find_subcommand(*command, full_name.substr(bar + 1))};
}

std::vector<std::string_view> flag_names(const CommandSpec& spec) {
  return set_bit_names(spec.flags | (module_of(spec) ? kOfModule : 0), kFlagNames);
}

std::vector<std::string_view> key_access_names(uint32_t access) {
  return set_bit_names(access, kAccessNames);
}

namespace {

// The groups that have a category of their own, in the order in which Redis lists the categories.
struct GroupCategory {
  std::string_view group;
  std::string_view category;
};
constexpr GroupCategory kGroupCategories[] = {{"set", "@set"},
                                              {"sorted-set", "@sortedset"},
                                              {"list", "@list"},
                                              {"hash", "@hash"},
                                              {"string", "@string"},
                                              {"bitmap", "@bitmap"},
                                              {"hyperloglog", "@hyperloglog"},
                                              {"geo", "@geo"},
                                              {"stream", "@stream"}};

}  // namespace

std::vector<std::string_view> category_names(const CommandSpec& spec) {
  const std::string_view group = spec.group;
  // ACL rules that were written for Redis know nothing of our own administrative commands. So the
  // other flags of these commands, which say how they run, must not grant them.
  if (group == "raft" && (spec.flags & kAdmin) != 0) return {"@admin", "@slow", "@dangerous"};
  // A container without a handler is never called without a subcommand, which has its own
  // categories.
  const bool by_group =
      !(spec.flags & kConnectionCategory) && (!is_container(spec) || spec.data || spec.local);
  const auto has = [&](CommandFlags flag) { return (spec.flags & flag) != 0; };
  std::vector<std::string_view> names;
  const auto add = [&](bool condition, std::string_view name) {
    if (condition) names.push_back(name);
  };
  const bool sorts = has(kSortCategories);
  add(has(kKeyspaceCategory) || (by_group && group == "generic" && !sorts), "@keyspace");
  add(has(kReadonly) && group != "scripting" && group != "cluster", "@read");
  add(has(kWrite), "@write");
  for (const GroupCategory& family : kGroupCategories) {
    const bool sorted =
        family.group == "set" || family.group == "sorted-set" || family.group == "list";
    add((by_group && group == family.group) || (sorts && sorted), family.category);
  }
  add(has(kPubsub), "@pubsub");
  add(has(kAdmin | kAdminCategory), "@admin");
  const Module* const module = module_of(spec);
  add(has(module ? kFastCategory : kFast), "@fast");
  add(!module && !has(kFast), "@slow");
  add(has(kBlocking), "@blocking");
  add(has(kDangerousCategory) || has(kAdmin), "@dangerous");
  add(has(kConnectionCategory) || (by_group && group == "connection"), "@connection");
  add(by_group && group == "transactions", "@transaction");
  add(by_group && group == "scripting", "@scripting");
  if (module) names.push_back(module->category);
  return names;
}

void reply_info(resp::ReplyWriter& reply, const NamedCommand& command) {
  const CommandSpec& spec = *command.spec;
  reply.array(10);
  reply.bulk(command.full_name());
  reply.integer(spec.arity);
  reply_statuses(reply, flag_names(spec));
  const KeyTriple triple = key_triple(spec.keys);
  for (const int number : {triple.first, triple.last, triple.step}) reply.integer(number);
  reply_statuses(reply, category_names(spec));
  const std::vector<std::string_view> tips = split_words(spec.tips, " ");
  reply.set(tips.size());
  for (const std::string_view tip : tips) reply.bulk(tip);
  reply.set(spec.keys.specs().size());
  for (const KeySpec& range : spec.keys.specs()) reply_key_spec(reply, range);
  reply.array(spec.subcommands.size());
  for (const CommandSpec& subcommand : spec.subcommands) reply_info(reply, {&spec, &subcommand});
}

void reply_docs(resp::ReplyWriter& reply, const NamedCommand& command) {
  const CommandSpec& spec = *command.spec;
  reply.bulk(command.full_name());
  PairList pairs(reply.protocol());
  pairs.text("summary", spec.summary);
  pairs.text("since", spec.since);
  const Module* const module = module_of(spec);
  pairs.text("group", module ? "module" : spec.group);
  pairs.text("complexity", spec.complexity);
  if (module) pairs.text("module", module->name);
  const bool deprecated = !std::string_view(spec.deprecated_since).empty();
  std::vector<std::string_view> doc_flags;
  if (deprecated) doc_flags.emplace_back("deprecated");
  if (spec.internal) doc_flags.emplace_back("syscmd");
  if (!doc_flags.empty()) reply_statuses(pairs.begin_pair("doc_flags"), doc_flags);
  if (deprecated) {
    pairs.text("deprecated_since", spec.deprecated_since);
    pairs.text("replaced_by", spec.replaced_by);
  }
  if (!spec.arguments.empty()) {
    size_t keys_seen = 0;
    reply_arguments(pairs.begin_pair("arguments"), spec.arguments, spec.keys.specs().size(),
                    keys_seen);
  }
  if (!spec.subcommands.empty()) {
    resp::ReplyWriter& list = pairs.begin_pair("subcommands");
    list.map(spec.subcommands.size());
    for (const CommandSpec& subcommand : spec.subcommands) reply_docs(list, {&spec, &subcommand});
  }
  pairs.write_to(reply);
}

}  // namespace raftkv::server
