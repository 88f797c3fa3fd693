#include "server/command/acl/acl_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/text/split.h"

namespace raftkv::server::acl {
namespace {

// Parses one line of an aclfile. `words`: "user", a name, and rules.
Result<User> parse_user_line(Args words, uint64_t id) {
  if (has_blanks(words[1])) return std::unexpected("the username contains invalid characters");
  User user(std::string(words[1]), id);
  const auto applied = user.apply(words.subspan(2));
  if (applied) return user;
  const auto& [rule, reason] = applied.error();
  // The error quotes only command rules (+ or -): any other word may be (part of) a password.
  if (!rule.starts_with('+') && !rule.starts_with('-')) return std::unexpected(reason);
  return std::unexpected(fmt::format("Error in applying operation '{}': {}", rule, reason));
}

}  // namespace

std::string validate_user_limits(size_t users, size_t bytes) {
  if (users <= kUsersMax && bytes <= kUsersBytesMax) return {};
  return fmt::format(
      "ACL limit exceeded: a cluster can have at most {} users and {} bytes of rules in total",
      kUsersMax, kUsersBytesMax);
}

std::string acl_file_line(const User& user, Args flags) {
  std::string line = fmt::format("user {} {}", user.name(), fmt::join(flags, " "));
  for (const std::string& hash : user.password_hashes()) line += " #" + hash;
  return line + " " + user.permissions_text();
}

bool survives_acl_file(const User& user) {
  const auto read = parse_acl_file(acl_file_line(user, user.flags()),
                                   [&](std::string_view) { return user.id(); });
  const UserRef same = read ? read->find(user.name()) : nullptr;
  return same != nullptr && same->encode() == user.encode();
}

Result<UserSet> parse_acl_file(std::string_view text,
                               const std::function<uint64_t(std::string_view name)>& id_of) {
  UserSet users;
  std::set<std::string_view> named;
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    const auto wrong = [number](std::string_view what) {
      return std::unexpected(fmt::format("line {}: {}", number, what));
    };
    const std::vector<std::string_view> words = split_words(line, " \t\r");
    if (words.empty() || words.front().starts_with('#')) continue;
    if (words.front() == "role") return wrong(kNoRoles);
    if (words.size() < 2 || words.front() != "user") {
      return wrong("should start with user keyword followed by the username");
    }
    if (!named.insert(words[1]).second) {
      return wrong(fmt::format("Duplicate user '{}' found", words[1]));
    }
    auto user = parse_user_line(words, id_of(words[1]));
    if (!user) return wrong(user.error().text);
    users.put(words[1], std::make_shared<User>(std::move(*user)));
    const std::string excess = validate_user_limits(users.all().size(), users.bytes());
    if (!excess.empty()) return wrong(excess);
  }
  return users;
}

}  // namespace raftkv::server::acl
