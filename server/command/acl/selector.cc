#include "server/command/acl/selector.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/command/acl/absent_commands.h"
#include "server/command/core/describe.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::acl {
namespace {

constexpr char kBadRule[] = "Syntax error";
constexpr char kUnknownName[] = "Unknown command or category name in ACL";

std::unexpected<Error> pattern_after_wildcard_error(std::string_view things,
                                                    std::string_view list) {
  return std::unexpected<Error>(fmt::format(
      "Adding a pattern after the * pattern (or the 'all{0}' flag) is not valid and does not have "
      "any effect. Try 'reset{0}' to start with an empty list of {1}",
      things, list));
}

// Removes the prefix "~", "%R~", "%W~" or "%RW~" from a key rule, and returns the KeyRight bits
// that it grants; 0 if it is malformed.
uint8_t consume_key_rights(std::string_view& rule) {
  const std::string_view prefix = rule.substr(0, rule.find('~'));
  rule.remove_prefix(std::min(prefix.size() + 1, rule.size()));
  if (prefix.empty() || same_word(prefix, "%rw") || same_word(prefix, "%wr")) {
    return kMayReadAndWrite;
  }
  if (same_word(prefix, "%r")) return kMayRead;
  return same_word(prefix, "%w") ? kMayWrite : 0;
}

void append_word(std::string& text, std::string_view prefix, std::string_view word) {
  if (!text.empty()) text += ' ';
  text.append(prefix).append(word);
}

}  // namespace

bool has_blanks(std::string_view text) {
  return text.find_first_of(std::string_view(" \t\n\v\f\r\0", 7)) != std::string_view::npos;
}

Result<> Selector::apply(std::string_view rule, UnknownNamePolicy unknown) {
  const auto is = [rule](std::string_view word) { return same_word(rule, word); };
  if (const bool all = is("allkeys") || is("~*"); all || is("resetkeys")) {
    all_keys_ = all;
    keys_.clear();
  } else if (const bool every = is("allchannels") || is("&*"); every || is("resetchannels")) {
    all_channels_ = every;
    channels_.clear();
  } else if (const bool any = is("allcommands") || is("+@all");
             any || is("nocommands") || is("-@all")) {
    all_commands_ = any;
    rules_.clear();
  } else if (rule.starts_with('~') || rule.starts_with('%')) {
    return add_key_pattern(rule);
  } else if (rule.starts_with('&')) {
    return add_channel_pattern(rule.substr(1));
  } else if (rule.starts_with('+') || rule.starts_with('-')) {
    return add_command_rule(rule, unknown);
  } else if (is("resetdbs") || same_word(rule.substr(0, 3), "db=")) {
    return std::unexpected(
        "Restricting a user to specific databases is not supported; use key patterns");
  } else if (same_word(rule.substr(0, 5), "role=")) {
    return std::unexpected(kNoRoles);
  } else if (!is("alldbs") && !is("resetroles")) {  // Valkey's words for what each user has here
    return std::unexpected(kBadRule);
  }
  return {};
}

Result<Selector::Pattern*> Selector::find_or_add(std::vector<Pattern>& patterns,
                                                 std::string_view text) {
  if (has_blanks(text)) return std::unexpected(kBadRule);
  const auto found = std::ranges::find(patterns, text, &Pattern::text);
  if (found != patterns.end()) return &*found;
  auto glob = Glob::compile(text);
  if (!glob) return std::unexpected(glob.error().text.substr(glob.error().text.find(' ') + 1));
  return &patterns.emplace_back(Pattern{std::string(text), std::move(*glob)});
}

Result<> Selector::add_key_pattern(std::string_view rule) {
  if (all_keys_) return pattern_after_wildcard_error("keys", "patterns");
  const uint8_t rights = consume_key_rights(rule);
  if (rights == 0) return std::unexpected(kBadRule);
  const auto pattern = RAFTKV_TRY(find_or_add(keys_, rule));
  pattern->rights |= rights;
  // Treat "%RW~*" as allkeys: it is printed as "~*", and parsing rejects any pattern after that.
  if (rule == "*" && pattern->rights == kMayReadAndWrite) {
    all_keys_ = true;
    keys_.clear();
  }
  return {};
}

Result<> Selector::add_channel_pattern(std::string_view text) {
  if (all_channels_) return pattern_after_wildcard_error("channels", "channels");
  RAFTKV_TRY(find_or_add(channels_, text));
  return {};
}

// Looks up rule.name, and sets the rule's category, or its command and first argument.
Result<> Selector::resolve(CommandRule& rule) {
  const std::string_view name = rule.name;
  if (name.starts_with('@')) {
    rule.category = category_bit(name.substr(1));
    if (rule.category == 0 && !is_unsupported_category(name.substr(1)))
      return std::unexpected(kUnknownName);
    return {};
  }
  const CommandTable& table = CommandTable::instance();
  rule.command = find_by_full_name(table, name).spec;
  if (rule.command != nullptr || (is_absent_command(name) && !has_blanks(name))) return {};
  const size_t bar = name.rfind('|');
  const NamedCommand before = find_by_full_name(table, name.substr(0, bar));
  if (!rule.allows || before.spec == nullptr) return std::unexpected(kUnknownName);
  if (before.parent != nullptr) {
    return std::unexpected("Allowing first-arg of a subcommand is not supported");
  }
  if (bar + 1 == name.size() || has_blanks(name)) return std::unexpected(kBadRule);
  if (!before.spec->subcommands.empty()) return std::unexpected(kUnknownName);
  rule.command = before.spec;
  rule.first_argument = name.substr(bar + 1);
  return {};
}

Result<> Selector::add_command_rule(std::string_view text, UnknownNamePolicy unknown) {
  CommandRule rule{.allows = text.front() == '+', .name = lower_word(text.substr(1))};
  if (auto resolved = resolve(rule); !resolved && unknown == UnknownNamePolicy::kRefused) {
    return resolved;
  }
  const std::string part = rule.name + '|';
  std::erase_if(rules_, [&](const CommandRule& earlier) {
    return earlier.name == rule.name ||
           (rule.first_argument.empty() && earlier.name.starts_with(part));
  });
  rules_.push_back(std::move(rule));
  return {};
}

bool Selector::permits_command(const CommandSpec& command, Args args) const {
  const uint32_t categories = categories_of(command);
  for (const CommandRule& rule : std::views::reverse(rules_)) {
    if ((rule.category & categories) != 0) return rule.allows;
    if (rule.command == nullptr) continue;
    if (rule.command != &command && rule.command != command.container) continue;
    if (rule.first_argument.empty()) return rule.allows;
    if (args.size() > 1 && same_word(args[1], rule.first_argument)) return rule.allows;
  }
  return all_commands_;
}

bool Selector::permits_key(std::string_view key, uint8_t rights) const {
  return all_keys_ || std::ranges::any_of(keys_, [&](const Pattern& pattern) {
           return (pattern.rights & rights) == rights && pattern.glob.matches(key);
         });
}

bool Selector::reads_all_keys() const {
  return all_keys_ || std::ranges::any_of(keys_, [](const Pattern& pattern) {
           return (pattern.rights & kMayRead) != 0 && pattern.text == "*";
         });
}

bool Selector::permits_channel(std::string_view name, bool is_pattern) const {
  return all_channels_ || std::ranges::any_of(channels_, [&](const Pattern& pattern) {
           return is_pattern ? pattern.text == name : pattern.glob.matches(name);
         });
}

std::string Selector::commands_text() const {
  std::string text = all_commands_ ? "+@all" : "-@all";
  for (const CommandRule& rule : rules_) append_word(text, rule.allows ? "+" : "-", rule.name);
  return text;
}

std::string Selector::keys_text() const {
  constexpr std::string_view kPrefixes[] = {"", "%R~", "%W~", "~"};
  std::string text = all_keys_ ? "~*" : "";
  for (const Pattern& pattern : keys_) append_word(text, kPrefixes[pattern.rights], pattern.text);
  return text;
}

std::string Selector::channels_text() const {
  std::string text = all_channels_ ? "&*" : "";
  for (const Pattern& pattern : channels_) append_word(text, "&", pattern.text);
  return text;
}

std::string Selector::text() const {
  std::string text = keys_text();
  if (!all_channels_) append_word(text, "", "resetchannels");
  if (all_channels_ || !channels_.empty()) append_word(text, "", channels_text());
  append_word(text, "", commands_text());
  return text;
}

}  // namespace raftkv::server::acl
