// The writes that replace or remove values of any kind.

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "base/memory_ceiling.h"
#include "server/command/json/call.h"
#include "server/command/json/handlers.h"
#include "storage/data/edit_watcher.h"

namespace raftkv::server::json {
namespace {

constexpr char kOnlyAtRoot[] = "ERR new objects must be created at the root";

enum class SetIf : uint8_t { kAlways, kAbsent, kPresent };

// Reads the options after the value.
SetIf read_set_options(ArgReader& in, bool may_have_condition) {
  constexpr Keyword<SetIf> kSetConditions[] = {{"NX", SetIf::kAbsent}, {"XX", SetIf::kPresent}};
  std::optional<SetIf> condition;
  while (in.more()) {
    if (may_have_condition && !condition && (condition = in.keyword(kSetConditions))) continue;
    if (in.option("FPHA"))
      in.fail("ERR FPHA is not supported; omit it to store numbers at full precision");
    if (!in.option("FORMAT")) in.fail(kSyntaxError);
    const std::string_view format = in.word();
    if (format != "JSON" && format != "STRING") in.fail("ERR wrong format");
  }
  return condition.value_or(SetIf::kAlways);
}

void assign(DataContext& context, std::string_view key, const Parsed& value, bool is_new,
            std::string_view event) {
  if (is_new) context.notify(EventClass::kNew, "new", key);
  context.keyspace.edit<Json>(key)->assign(value.text);
  context.notify(EventClass::kModule, event, key);
}

// For a path without a match: adds the member that it names, if its parent is an object. `path` and
// `value` must outlive the patch.
bool plan_new_member(DataContext& context, Patch& patch, const Json& document, const Path& path,
                     const Parsed& value) {
  const Selector& last = path.segments.back().selectors.front();
  if (last.kind != Selector::Kind::kName) return refuse(context, "ERR array index out of range");
  const auto parents =
      select_or_reply(context, std::span(path.segments).first(path.segments.size() - 1), document);
  if (!parents) return false;
  if (parents->nodes.empty() || !parents->nodes.front()->value.is_object()) return true;
  const Node& parent = *parents->nodes.front();
  const Value member(value.text, last.name);
  patch.add_members(parent, {&member, 1});
  return depth_fits_or_reply(context, parent.depth + 1 + value.depth);
}

// Calls change(node) for each match, or adds a new member. The patch may stay empty.
template <typename Change>
bool plan_write(DataContext& context, Patch& patch, const Json& document, const Path& path,
                const Parsed& value, SetIf condition, Change change) {
  const auto matches = select_or_reply(context, path.segments, document);
  if (!matches) return false;
  if (matches->nodes.empty() ? condition == SetIf::kPresent : condition != SetIf::kAbsent) {
    return std::ranges::all_of(matches->nodes, [&](const Node* node) {
      change(*node);
      return depth_fits_or_reply(context, node->depth + value.depth);
    });
  }
  if (!is_singular(path.segments)) return refuse(context, "ERR wrong static path");
  return !matches->nodes.empty() || plan_new_member(context, patch, document, path, value);
}

bool plan_set(DataContext& context, Patch& patch, const Json& document, const Path& path,
              const Parsed& value, SetIf condition) {
  return plan_write(context, patch, document, path, value, condition,
                    [&](const Node& node) { patch.replace(node, value.text); });
}

// --- JSON Merge Patch (RFC 7396)

// Appends what merging `source` into nothing gives: objects lose their null members.
void append_without_nulls(std::string& out, const Value& source) {
  if (!source.is_object()) return source.append_text(out);
  MemoryCeiling::time_check_point();
  out += '{';
  for (Children at(source); at; at.next()) {
    if (at->kind() == Kind::kNull) continue;
    if (out.back() != '{') out += ',';
    out.append(at->name()).append(1, ':');
    append_without_nulls(out, *at);
  }
  out += '}';
}

std::string_view merged_into_nothing(Patch& patch, const Value& source) {
  if (!source.is_object()) return source.packed_text();
  std::string text;
  append_without_nulls(text, source);
  return patch.keep(std::move(text));
}

void plan_merge(Patch& patch, const Node& target, const Value& source) {
  MemoryCeiling::time_check_point();
  if (!source.is_object() || !target.value.is_object())
    return patch.replace(target, merged_into_nothing(patch, source));
  // One pass over the target, however many members the source has.
  std::map<std::string_view, Value> unmatched;
  for (Children at(source); at; at.next()) unmatched.emplace(at->name(), *at);
  for (Children at(target.value); at && !unmatched.empty(); at.next()) {
    const auto member = unmatched.extract(at->name());
    if (!member) continue;
    const Node child = target.child(*at, at.index());
    member.mapped().kind() == Kind::kNull ? patch.erase(child)
                                          : plan_merge(patch, child, member.mapped());
  }
  std::vector<Value> added;
  for (Children at(source); at && !unmatched.empty(); at.next()) {
    if (at->kind() != Kind::kNull && unmatched.contains(at->name()))
      added.emplace_back(merged_into_nothing(patch, *at), at->name());
  }
  if (!added.empty()) patch.add_members(target, added);
}

// --- JSON.MSET

struct Assignment {
  std::string_view key;
  Path path;
  Parsed value;
  Patch patch{};  // unless the path is the root
};

// True if the path can't add a member, and earlier triplets have removed its matches. Redis checks
// each path against the document `before` the command, so that is no error.
bool has_lost_its_matches(DataContext& context, const Path& path, const Json& before,
                          const Json& now) {
  const auto may_match_in = [&](const Json& document) {
    const auto matches = select(path.segments, document.root(), 1, context.pattern_results);
    return !matches || !matches->nodes.empty();
  };
  const bool names_member = is_singular(path.segments) &&
                            path.segments.back().selectors.front().kind == Selector::Kind::kName;
  return !names_member && before.exists() && !may_match_in(now) && may_match_in(before);
}

// Plans all assignments before the first change. Each sees the earlier ones of its key, which are
// made on a copy-on-write copy for that.
bool plan_assignments(DataContext& context, std::deque<Assignment>& assignments) {
  const Args args = context.args;
  std::map<std::string_view, size_t> last_use;
  for (size_t i = 1; i < args.size(); i += 3) last_use[args[i]] = i;
  std::map<std::string_view, data::Trees> copies;
  data::LazyFreeQueue lazy_free;
  for (size_t i = 1; i < args.size(); i += 3) {
    const data::Entry* entry = lookup_write(context, args[i]);
    if (!type_or_reply(context, entry, Json::kType)) return false;
    auto path = path_or_reply(context, i + 1);
    if (!path) return false;
    auto value = value_or_reply(context, args[i + 2]);
    if (!value) return false;
    Assignment& next =
        assignments.emplace_back(Assignment{args[i], *std::move(path), *std::move(value)});

    const auto [copy, is_first] = copies.try_emplace(next.key);
    if (is_first && entry != nullptr) copy->second = data::share(*entry).take_trees();
    Json::Editor document(copy->second, lazy_free);
    if (!next.path.is_root()) {
      if (!document.exists()) return refuse(context, kOnlyAtRoot);
      if (!is_first &&
          has_lost_its_matches(context, next.path, data::view_of<Json>(entry), document))
        continue;
      if (!plan_set(context, next.patch, document, next.path, next.value, SetIf::kAlways) ||
          !size_fits_or_reply(context, next.patch))
        return false;
    }
    if (last_use[next.key] == i) continue;
    const data::EditWatcher::Pause unwatched;
    next.path.is_root() ? document.assign(next.value.text) : document.apply(next.patch);
  }
  return true;
}

// Whether the patch removes all children of the root.
bool empties(const Patch& patch, const Value& root) {
  const auto erased = std::ranges::count_if(patch.root().children,
                                            [](const auto& child) { return child.second.erased; });
  return erased != 0 && erased == root.size();
}

}  // namespace

void set(DataContext& context) {
  ArgReader in(context.args, 4);
  const SetIf condition = read_set_options(in, /*may_have_condition=*/true);
  if (in.failed()) return context.reply.error(in.error());
  const auto document = writable_or_reply(context, context.args[1]);
  if (!document) return;
  const auto value = value_or_reply(context, context.args[3]);
  if (!value) return;
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const bool exists = document->exists();
  if (!exists && condition == SetIf::kPresent) return context.reply.null();
  if (path->is_root()) {
    if (exists && condition == SetIf::kAbsent) return context.reply.null();
    assign(context, context.args[1], *value, !exists, "json.set");
    return context.reply.ok();
  }
  if (!exists) return context.reply.error(kOnlyAtRoot);
  Patch patch;
  if (!plan_set(context, patch, *document, *path, *value, condition)) return;
  if (patch.empty()) return context.reply.null();
  if (apply_or_reply(context, patch, "json.set")) context.reply.ok();
}

void mset(DataContext& context) {
  if (context.args.size() % 3 != 1)
    return context.reply.error(wrong_number_of_arguments("json.mset"));
  std::deque<Assignment> assignments;
  if (!plan_assignments(context, assignments)) return;
  bool skipped = false;
  for (const auto& [key, path, value, patch] : assignments) {
    if (path.is_root()) {
      assign(context, key, value, lookup_write(context, key) == nullptr, "json.mset");
    } else if (!patch.empty()) {
      context.keyspace.edit<Json>(key)->apply(patch);
      context.notify(EventClass::kModule, "json.mset", key);
    } else {
      skipped = true;
    }
  }
  skipped ? context.reply.null() : context.reply.ok();
}

void merge(DataContext& context) {
  ArgReader in(context.args, 4);
  read_set_options(in, /*may_have_condition=*/false);
  if (in.failed()) return context.reply.error(in.error());
  const auto document = writable_or_reply(context, context.args[1]);
  if (!document) return;
  const auto value = value_or_reply(context, context.args[3]);
  if (!value) return;
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  if (!document->exists()) {
    if (!path->is_root()) return context.reply.error(kOnlyAtRoot);
    assign(context, context.args[1], *value, true, "json.merge");
    return context.reply.ok();
  }
  Patch patch;
  bool matched = false;
  const auto merge_into = [&](const Node& node) {
    matched = true;
    plan_merge(patch, node, Value(value->text));
  };
  if (!plan_write(context, patch, *document, *path, *value, SetIf::kAlways, merge_into)) return;
  if (!matched && patch.empty()) return context.reply.null();
  if (apply_or_reply(context, patch, "json.merge")) context.reply.ok();
}

void del(DataContext& context) {
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const auto document = writable_or_reply(context, context.args[1]);
  if (!document) return;
  if (!document->exists()) return context.reply.integer(0);
  const auto matches = select_or_reply(context, path->segments, *document);
  if (!matches) return;
  Patch patch;
  for (const Node* node : matches->nodes) patch.erase(*node);
  const auto erased = static_cast<int64_t>(patch.count());
  // As in Redis, the key goes with the last child of the root.
  if (empties(patch, document->root())) patch.erase({document->root()});
  if (apply_or_reply(context, patch, "json.del")) context.reply.integer(erased);
}

void clear(DataContext& context) {
  if (context.args.size() > 3) return context.reply.error(wrong_number_of_arguments("json.clear"));
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const auto document = writable_or_reply(context, context.args[1]);
  if (!document) return;
  if (!document->exists()) return context.reply.error(kNoDocument);
  const auto matches = select_or_reply(context, path->segments, *document);
  if (!matches) return;
  Patch patch;
  for (const Node* node : matches->nodes) {
    const Value& value = node->value;
    if (value.is_number() && value.number() != 0) patch.replace(*node, "0");
    if (value.is_container() && Children(value))
      patch.replace(*node, value.is_array() ? "[]" : "{}");
  }
  if (apply_or_reply(context, patch, "json.clear"))
    context.reply.integer(static_cast<int64_t>(patch.count()));
}

}  // namespace raftkv::server::json
