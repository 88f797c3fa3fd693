#include "client/migrate/users_and_functions.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <sstream>
#include <vector>

#include "base/printable_key.h"
#include "storage/snapshot/rdb/rdb_libraries.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::client {
namespace {

// By name: the code of a library, or the rules of a user.
using Definitions = std::map<std::string, std::string>;

// Reads a reply to FUNCTION LIST WITHCODE.
Definitions parse_function_list(const Reply& listed) {
  Definitions libraries;
  for (const Reply& library : listed.elements) {
    if (library.elements.size() < 2) continue;
    libraries[library.elements[1].text] = library.elements.back().text;
  }
  return libraries;
}

// Redis 7.0 lists the rules for single commands in an order that differs between processes.
// Adjacent rules with the same sign commute, so they are sorted.
std::string with_sorted_commands(const std::string& rules) {
  std::istringstream stream(rules);
  std::vector<std::string> words{std::istream_iterator<std::string>(stream), {}};
  const auto sign = [](const std::string& word) {
    const bool names_command = word.size() > 1 && word.find_first_of("@()") == word.npos;
    return names_command && (word[0] == '+' || word[0] == '-') ? word[0] : '\0';
  };
  for (auto first = words.begin(); first != words.end();) {
    const char own = sign(*first);
    const auto last = std::find_if(first + 1, words.end(),
                                   [&](const std::string& word) { return sign(word) != own; });
    if (own != '\0') std::sort(first, last);
    first = last;
  }
  std::string sorted;
  for (const std::string& word : words) sorted += " " + word;
  return sorted;
}

// Replaces Valkey's "role=a,b" with the selectors of those roles, which grant the same permissions.
// An unknown role remains, so that the cluster rejects the user.
void expand_roles(std::string& rules, const Definitions& roles) {
  constexpr std::string_view kPrefix = " role=";
  const size_t begin = rules.find(kPrefix);
  if (begin == std::string::npos) return;
  const std::string rule = rules.substr(begin, rules.find(' ', begin + 1) - begin);
  std::istringstream names(rule.substr(kPrefix.size()));
  for (std::string name; std::getline(names, name, ',');) {
    const auto role = roles.find(name);
    if (role == roles.end() || role->second.empty()) return;
    const std::string_view all = std::string_view(role->second).substr(1);
    const std::string_view root = all.substr(0, all.find(" ("));
    rules += fmt::format(" ({}){}", root, all.substr(root.size()));
  }
  rules.erase(begin, rule.size());
}

// Reads the users in a reply to ACL LIST, and leaves out words that have no effect.
Definitions parse_acl_list(const Reply& listed) {
  Definitions users;
  Definitions roles;
  for (const Reply& line : listed.elements) {
    std::istringstream words(line.text);
    std::string name;
    std::string kind;
    words >> kind >> name;
    std::string& rules = (kind == "role" ? roles : users)[name];
    std::getline(words, rules);
    for (const std::string_view idle : {" sanitize-payload", " skip-sanitize-payload", " alldbs"}) {
      for (size_t at = 0; (at = rules.find(idle)) != std::string::npos;)
        rules.erase(at, idle.size());
    }
  }
  for (auto& [name, rules] : users) {
    expand_roles(rules, roles);
    rules = with_sorted_commands(rules);
  }
  return users;
}

// Reads the ACL users or function libraries of all shards. Fails if two shards define a name
// differently, because the cluster can keep only one definition.
Result<Definitions> read_definitions(Shards& shards, const std::vector<std::string>& command,
                                     const std::function<Definitions(const Reply&)>& parse,
                                     std::string_view kind) {
  const std::string advice = fmt::format(" (use --skip_{} to skip them)", kind);
  Definitions all;
  for (Shard& shard : shards) {
    const auto listed = shard.server.call(command);
    if (!listed) return std::unexpected(listed.error().text + advice);
    for (const auto& [name, text] : parse(*listed)) {
      if (all.emplace(name, text).first->second == text) continue;
      return shard.server.error(fmt::format(
          "does not have the same {} as the other primaries: the definition of {} differs{}", kind,
          printable_key(name), advice));
    }
  }
  return all;
}

Result<Definitions> source_users(Shards& shards, const SkipRules& skip) {
  if (!shards[0].server.is_at_least(6, 0)) return Definitions();
  const auto parse = [&skip](const Reply& listed) {
    Definitions users = parse_acl_list(listed);
    std::erase_if(users, [&skip](const auto& user) { return skip.names_user(user.first); });
    return users;
  };
  return read_definitions(shards, {"ACL", "LIST"}, parse, "users");
}

Result<Definitions> target_users(Target& target) {
  const auto listed = RAFTKV_TRY(target.call({"ACL", "LIST"}));
  return parse_acl_list(listed);
}

// Neither ACL SETUSER nor FUNCTION RESTORE has a dry run. But both are atomic, and report their
// first error. So `command` has a deliberate mistake at its end, whose error begins with
// `expected`.
Result<> try_out(Target& target, std::vector<std::string> command, std::string_view expected) {
  const auto reply = target.call(std::move(command));
  return !reply && reply.error().text.starts_with(expected) ? Result<>() : without_value(reply);
}

Result<> load_library(Target& target, const std::string& name, const std::string& code,
                      bool dry_run) {
  if (!dry_run) return without_value(target.call({"FUNCTION", "LOAD", "REPLACE", code}));
  std::string twice;
  storage::append_library(twice, code);
  storage::append_library(twice, code);
  storage::append_footer(twice);
  return try_out(target, {"FUNCTION", "RESTORE", twice},
                 fmt::format("ERR Library '{}' already exists", name));
}

Result<> set_user(Target& target, const std::string& name, const std::string& rules, bool dry_run) {
  std::vector<std::string> args = {"ACL", "SETUSER", name, "reset"};
  std::istringstream words(rules);
  args.insert(args.end(), std::istream_iterator<std::string>(words), {});
  if (dry_run) args.emplace_back("dry-run");
  const auto set =
      dry_run ? try_out(target, std::move(args), "ERR Error in ACL SETUSER modifier 'dry-run'")
              : without_value(target.call(std::move(args)));
  if (set) return {};
  return std::unexpected(fmt::format(
      "user {} was rejected: {}\nChange the user on the source, or add --skip_user='{}'.",
      printable_key(name), set.error().text, escape_name(name)));
}

// `theirs` and `ours` are the user's rules on the source and in the cluster.
void warn_not_copied(Reporter& reporter, const std::string& name, std::string_view theirs,
                     std::string_view ours) {
  const auto is_disabled = [](std::string_view rules) { return rules.starts_with(" off"); };
  const auto is_open = [&](std::string_view rules) {
    return !is_disabled(rules) && rules.contains(" nopass");
  };
  if (!is_disabled(theirs)) {
    reporter.warn(
        fmt::format("user {} was not copied, because the cluster already has a user with that "
                    "name; compare the output of ACL GETUSER on the source and the cluster",
                    printable_key(name)));
  } else if (!is_disabled(ours)) {
    reporter.warn(
        fmt::format("user {} is disabled on the source, but enabled in the cluster; after the "
                    "cutover, log in as another administrator and disable it with ACL SETUSER",
                    printable_key(name)));
  }
  if (name == "default" && is_open(ours) && !is_open(theirs)) {
    reporter.warn(
        "WARNING: the source requires a password, but the cluster does not. Before the cutover, "
        "run ACL SETUSER default >PASSWORD on the cluster. Then restart 'raftkv-cli migrate' with "
        "that password in RAFTKV_PASSWORD");
  }
}

}  // namespace

Result<> copy_functions(Shards& shards, Target& target, bool dry_run) {
  if (!shards[0].server.is_at_least(7, 0)) return {};
  const std::vector<std::string> list = {"FUNCTION", "LIST", "WITHCODE"};
  const auto theirs = RAFTKV_TRY(read_definitions(shards, list, parse_function_list, "functions"));
  const auto ours = RAFTKV_TRY(target.call(list));
  if (parse_function_list(ours) == theirs) return {};
  // Flush first: if a function has moved to another library, FUNCTION LOAD would find its name
  // taken.
  if (!dry_run) RAFTKV_TRY(target.call({"FUNCTION", "FLUSH"}));
  for (const auto& [name, code] : theirs) {
    const auto loaded = load_library(target, name, code, dry_run);
    if (loaded) continue;
    return std::unexpected(
        fmt::format("library {} was rejected: {} (use --skip_functions to skip all libraries)",
                    printable_key(name), loaded.error().text));
  }
  return {};
}

Result<std::set<std::string>> new_users(Shards& shards, Target& target, const SkipRules& skip) {
  const auto theirs = source_users(shards, skip);
  const auto ours = target_users(target);
  if (!theirs || !ours) return std::unexpected((theirs ? ours : theirs).error());
  std::set<std::string> names;
  for (const auto& [name, rules] : *theirs) {
    if (!ours->contains(name)) names.insert(name);
  }
  return names;
}

Result<> copy_users(Shards& shards, Target& target, const std::set<std::string>& names,
                    const SkipRules& skip, Reporter& reporter, bool dry_run) {
  const auto theirs = source_users(shards, skip);
  auto ours = target_users(target);
  if (!theirs || !ours) return std::unexpected((theirs ? ours : theirs).error());
  const auto self = RAFTKV_TRY(target.call({"ACL", "WHOAMI"}));
  const auto may_change = [&](const std::string& name) {
    return names.contains(name) && name != self.text;
  };
  // Before Redis 6.2 there were no rules for channels.
  const std::string channels = shards[0].server.is_at_least(6, 2) ? "" : " &*";
  for (const auto& [name, rules] : *theirs) {
    if ((*ours)[name] == rules) continue;
    if (!may_change(name)) {
      warn_not_copied(reporter, name, rules, (*ours)[name]);
    } else if (auto set = set_user(target, name, rules + channels, dry_run); !set) {
      return set;
    }
  }
  if (dry_run) return {};
  for (const auto& [name, rules] : *ours) {
    if (theirs->contains(name) || !may_change(name)) continue;
    RAFTKV_TRY(target.call({"ACL", "DELUSER", name}));
    reporter.warn(fmt::format("deleted user {} from the cluster, because {}", printable_key(name),
                              skip.names_user(name) ? "that user is now skipped"
                                                    : "that user no longer exists on the source"));
  }
  for (const std::string& name : skip.users) reporter.warn(fmt::format("skipped user '{}'", name));
  return {};
}

Result<> copy_users_and_functions(Shards& shards, Target& target,
                                  std::set<std::string> copied_users, const SkipRules& skip,
                                  Reporter& reporter, bool dry_run) {
  if (!skip.all_users) {
    auto names = RAFTKV_TRY(new_users(shards, target, skip));
    copied_users.merge(names);
    RAFTKV_TRY(copy_users(shards, target, copied_users, skip, reporter, dry_run));
  }
  return skip.functions ? Result<>() : copy_functions(shards, target, dry_run);
}

}  // namespace raftkv::client
