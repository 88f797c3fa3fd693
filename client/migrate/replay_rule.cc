#include "client/migrate/replay_rule.h"

#include <algorithm>
#include <initializer_list>
#include <set>

#include "base/ascii.h"
#include "client/admin/info_text.h"

namespace raftkv::client {
namespace {

bool is_any_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [name](std::string_view one) { return same_word(name, one); });
}

bool has_word(const Arguments& words, std::string_view capitals) {
  return std::ranges::any_of(words,
                             [&](const std::string& word) { return same_word(word, capitals); });
}

uint32_t database_number(std::string_view text) {
  return static_cast<uint32_t>(info_number(text).value_or(UINT32_MAX));
}

// True for replicated commands that are skipped. FUNCTION is one: copy_functions() copies those.
bool changes_no_key(std::string_view name) {
  return is_any_of(name, {"SELECT", "MULTI", "EXEC", "PING", "REPLCONF", "PUBLISH", "SPUBLISH",
                          "SCRIPT", "FUNCTION"});
}

// For a command that can't be replayed from one shard of several, what has happened at the source;
// otherwise empty. A flush would delete the other shards' keys. A slot migration deletes a key in
// one replication stream and creates it in another, in unknown order.
std::string_view cross_shard_change(std::string_view name) {
  if (is_any_of(name, {"FLUSHALL", "FLUSHDB"}))
    return "FLUSHALL or FLUSHDB was run on one of the source's primaries";
  const bool moves = is_any_of(name, {"RESTORE-ASKING", "TRIMSLOTS", "CLUSTER"});
  return moves ? "the source is moving slots" : "";
}

bool is_root_path(std::string_view path) {
  return path == "$" || path == ".";
}

// True for a JSON path of single names and indexes from the front. Servers differ in all the rest.
bool is_plain_path(std::string_view path) {
  return path.find_first_of("*?,\\/~") == path.npos && !path.contains("..") &&
         !path.contains("[-") && path.find(':', path.find('[')) == path.npos;
}

bool json_result_may_differ(const Arguments& words) {
  // Valkey also clears strings, trims otherwise, multiplies integers as doubles, and keeps a key
  // whose root has become empty.
  if (is_any_of(words[0], {"JSON.CLEAR", "JSON.ARRTRIM", "JSON.NUMMULTBY"})) return true;
  if (words.size() < 3) return false;
  if (is_any_of(words[0], {"JSON.DEL", "JSON.FORGET"})) return !is_root_path(words[2]);
  if (same_word(words[0], "JSON.ARRPOP") && words.size() > 4) return !is_plain_path(words[4]);
  if (same_word(words[0], "JSON.MSET")) {
    // Servers differ in whether a triplet sees the earlier ones of its key.
    std::set<std::string_view> keys;
    for (size_t i = 1; i + 1 < words.size(); i += 3) {
      if (!keys.insert(words[i]).second || !is_plain_path(words[i + 1])) return true;
    }
    return false;
  }
  return !is_plain_path(words[2]);
}

// True for writes whose result depends on more than the values of their keys: on the order in which
// a server happens to keep equal elements, on its locale, or on its floating-point arithmetic.
bool result_may_differ(const Arguments& words) {
  if (same_word(std::string_view(words[0]).substr(0, 5), "JSON."))
    return json_result_may_differ(words);
  if (is_any_of(words[0], {"ZUNIONSTORE", "ZINTERSTORE"})) {
    // A sum of three scores depends on their order. Servers also differ in how they treat inf * 0.
    return (words.size() > 2 && info_number(words[2]) > 2) || has_word(words, "WEIGHTS");
  }
  if (is_any_of(words[0], {"XADD", "XTRIM"})) {
    // With these options, Redis 8.8 turns "MINID ~" into a "MINID =" that trims less than it has.
    return has_word(words, "MINID") && (has_word(words, "DELREF") || has_word(words, "ACKED"));
  }
  return is_any_of(words[0], {"SORT", "GEORADIUS", "GEORADIUSBYMEMBER", "GEOSEARCHSTORE"});
}

bool depends_on_source_settings(std::string_view name, const SourceTraits& source) {
  if (is_any_of(name, {"PFADD", "PFMERGE"})) return source.has_other_hll_limit;
  return source.has_other_bloom_defaults &&
         is_any_of(name, {"BF.ADD", "BF.MADD", "BF.INSERT", "BF.RESERVE"});
}

ReplayRule::Action replay_action(const Arguments& words, const SourceTraits& source) {
  using Action = ReplayRule::Action;
  const std::string& name = words[0];
  if (changes_no_key(name)) return Action::kSkip;
  if (same_word(name, "FLUSHALL")) return Action::kFlushAll;
  if (same_word(name, "FLUSHDB")) return Action::kFlushDatabase;
  if (same_word(name, "SWAPDB")) return Action::kSwapDatabases;
  const bool differs = result_may_differ(words) || depends_on_source_settings(name, source);
  return differs ? Action::kCopyKeys : Action::kReplay;
}

ReplayRule::Groups effect_on_groups(const Arguments& words) {
  if ((same_word(words[0], "XGROUP") && words.size() > 1 && same_word(words[1], "CREATE")) ||
      is_any_of(words[0], {"RESTORE", "RESTORE-ASKING"})) {
    return ReplayRule::Groups::kCreates;
  }
  const bool moves = is_any_of(words[0], {"RENAME", "RENAMENX", "COPY", "MOVE", "SWAPDB"});
  return moves ? ReplayRule::Groups::kMoves : ReplayRule::Groups::kNothing;
}

std::optional<uint32_t> destination_database(std::string_view name, const Arguments& words) {
  if (same_word(name, "MOVE") && words.size() > 2) return database_number(words[2]);
  if (!same_word(name, "COPY")) return std::nullopt;
  std::optional<uint32_t> database;
  for (size_t i = 3; i + 1 < words.size(); ++i) {
    if (same_word(words[i], "DB")) database = database_number(words[i + 1]);
  }
  return database;
}

}  // namespace

ReplayRule replay_rule(const Arguments& command, const SourceTraits& source) {
  const std::string& name = command[0];
  ReplayRule rule{.action = replay_action(command, source),
                  .groups = effect_on_groups(command),
                  .cross_shard_change = cross_shard_change(name)};
  if (same_word(name, "SELECT")) rule.selected_database = database_number(command.back());
  if (is_any_of(name, {"MULTI", "EXEC"})) rule.in_transaction = same_word(name, "MULTI");
  // If all operations of a BITFIELD with OVERFLOW FAIL fail, Redis still creates or extends the
  // key, but does not replicate the call.
  rule.has_unreplicated_effects = same_word(name, "BITFIELD") && has_word(command, "FAIL");
  if (source.has_valkey_json && is_any_of(name, {"JSON.SET", "JSON.MSET"})) {
    for (size_t i = 1; i + 2 < command.size(); i += 3) {
      if (is_root_path(command[i + 1])) rule.keys_to_persist.push_back(command[i]);
    }
  }
  return rule;
}

RecopyRule recopy_rule(const Arguments& command, std::string_view usual_name,
                       bool may_name_database) {
  // A script, which Redis 6 may send, can use keys that it does not declare.
  const bool is_script = is_any_of(command[0], {"EVAL", "EVALSHA"});
  const bool has_unknown_database = may_name_database && !is_any_of(usual_name, {"MOVE", "COPY"});
  return {.may_write_other_keys = is_script || has_unknown_database,
          .only_deletes = is_any_of(usual_name, {"DEL", "UNLINK"}),
          .destination_database = destination_database(usual_name, command)};
}

std::optional<uint32_t> database_after(const Arguments& command, uint32_t selected,
                                       uint32_t database) {
  if (same_word(command[0], "FLUSHALL")) return std::nullopt;
  if (same_word(command[0], "FLUSHDB")) {
    return database == selected ? std::nullopt : std::optional(database);
  }
  const uint32_t first = database_number(command.at(1));
  const uint32_t second = database_number(command.at(2));
  if (database == first) return second;
  return database == second ? first : database;
}

}  // namespace raftkv::client
