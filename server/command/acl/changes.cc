#include "server/command/acl/changes.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/check.h"
#include "server/command/acl/acl_file.h"
#include "server/command/core/local_text.h"
#include "server/command/core/login.h"

namespace raftkv::server::acl {
namespace {

// The users that an ACL command sets or deletes (null), by name; or the error for the client.
using Changed = Result<UserSet::ByName>;

// Returns the users that the next ACL change starts from: the replicated ones or, if the log has
// had no such change yet, those of the leader's aclfile.
const UserSet& users_before_change(const Users& users) {
  return users.executed().changes == 0 ? users.initial() : users.executed();
}

uint64_t existing_or_new_user_id(const UserSet& base, std::string_view name, uint64_t new_id) {
  const UserRef known = base.find(name);
  return known != nullptr ? known->id() : new_id;
}

Changed set_user(const UserSet& base, std::string_view name, Args rules, uint64_t new_id) {
  if (has_blanks(name)) {
    return std::unexpected("ERR Usernames can't contain spaces or null characters");
  }
  const UserRef known = base.find(name);
  User user = known != nullptr ? *known : User(std::string(name), new_id);
  if (const auto applied = user.apply(rules); !applied) {
    const auto& [rule, reason] = applied.error();
    if (rule.empty()) return std::unexpected("ERR " + reason);
    return std::unexpected(fmt::format("ERR Error in ACL SETUSER modifier '{}': {}", rule, reason));
  }
  const UserRef made = std::make_shared<User>(std::move(user));
  const std::string excess =
      validate_user_limits(base.all().size() + (known == nullptr ? 1 : 0),
                           base.bytes() - encoded_user_bytes(known) + encoded_user_bytes(made));
  if (!excess.empty()) return std::unexpected("ERR " + excess);
  return UserSet::ByName{{std::string(name), made}};
}

Changed delete_users(const UserSet& base, Args names) {
  UserSet::ByName changed;
  for (const std::string_view name : names) {
    if (name == kDefaultUser) return std::unexpected("ERR The 'default' user cannot be removed");
    if (base.find(name) != nullptr) changed.emplace(name, nullptr);
  }
  return changed;
}

Changed load_users(const UserSet& base, const Settings& settings, uint64_t new_id) {
  const auto text = settings.read_acl_file();
  if (!text) return std::unexpected("ERR " + text.error().text);
  const auto loaded = parse_acl_file(
      *text, [&](std::string_view name) { return existing_or_new_user_id(base, name, new_id); });
  if (!loaded) {
    return std::unexpected(fmt::format(
        "ERR aclfile, {}. WARNING: ACL errors detected, no change to the previously active ACL "
        "rules was performed",
        loaded.error().text));
  }
  UserSet::ByName changed = loaded->all();
  for (const auto& [name, user] : base.all()) changed.emplace(name, nullptr);
  return changed;
}

std::string encoded_user_rules(const UserRef& user) {
  return user != nullptr ? user->encode() : "";
}

}  // namespace

bool loads_acl_file(const CommandSpec& spec) {
  return spec.operation == StateOperation::kChangeUsers && spec.arity == 2;
}

bool is_secret_of_user_change(Args, size_t index) {
  return index > 1;
}

std::vector<std::string> plan_change(const Users& users, const Settings& settings,
                                     uint64_t shared_version, Args args, resp::ReplyWriter& reply) {
  const UserSet& base = users_before_change(users);
  // Each shard counts its own changes, so after a replacement of shard 1 that count may be lower.
  const uint64_t new_id = shared_version != 0 ? shared_version << 32 : base.changes + 1;
  const bool deletes = same_word(args[1], "deluser");
  Changed changed = deletes            ? delete_users(base, args.subspan(2))
                    : args.size() == 2 ? load_users(base, settings, new_id)
                                       : set_user(base, args[2], args.subspan(3), new_id);
  if (!changed) {
    reply.error(changed.error().text);
    return {};
  }
  deletes ? reply.integer(static_cast<int64_t>(changed->size())) : reply.ok();
  if (changed->empty()) return {};
  // The cluster's first ACL change logs all users, even unchanged ones, because from then on the
  // replicated users replace each node's aclfile.
  const bool first = users.executed().changes == 0;
  if (first) changed->insert(base.all().begin(), base.all().end());
  std::vector<std::string> logged(args.begin(), args.begin() + 2);
  for (const auto& [name, user] : *changed) {
    std::string rules = encoded_user_rules(user);
    if (!first && rules == encoded_user_rules(base.find(name))) continue;
    logged.insert(logged.end(), {name, std::move(rules)});
  }
  if (logged.size() == 2) logged.clear();
  return logged;
}

std::vector<UserRef> apply_change(Users& users, Args logged, data::UndoLog& undo) {
  std::vector<UserRef> deleted;
  for (size_t i = 2; i + 1 < logged.size(); i += 2) {
    UserRef changed;
    if (!logged[i + 1].empty()) {
      auto user = User::decode(logged[i], logged[i + 1]);
      RAFTKV_CHECK(user, "the log holds a rule that this version does not know; upgrade this node");
      changed = std::make_shared<User>(std::move(*user));
    } else if (UserRef before = users.executed().find(logged[i])) {
      deleted.push_back(std::move(before));
    }
    users.change(logged[i], std::move(changed), undo);
  }
  return deleted;
}

std::optional<std::vector<std::string>> setuser_for_requirepass(Args config_set,
                                                                const Users& users) {
  if (config_set.size() != 4 || !same_word(config_set[2], "requirepass")) return std::nullopt;
  const std::string_view password = config_set[3];
  if (password.empty() && users_before_change(users).find(kDefaultUser)->nopass())
    return std::nullopt;
  return {{"ACL", "SETUSER", std::string(kDefaultUser), "resetpass",
           password.empty() ? "nopass" : "#" + hash_password(password)}};
}

}  // namespace raftkv::server::acl
