#include "server/command/acl/audit.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "server/command/core/local_text.h"
#include "server/command/core/secrets.h"

namespace raftkv::server::acl {
namespace {

// Truncates `text` and replaces unprintable bytes with '?', so that a client can't forge a line of
// the log file. The default has room for any host name and any location of a backup.
std::string printable(std::string_view text, size_t bytes_max = 512) {
  std::string shown(text.substr(0, bytes_max));
  std::ranges::replace_if(
      shown, [](char c) { return c < ' ' || c > '~'; }, '?');
  return text.size() > bytes_max ? shown + "..." : shown;
}

std::string user_change_text(const User* before, const User& after) {
  const bool is_new = before == nullptr || before->id() != after.id();
  const bool other_passwords =
      !is_new && !std::ranges::equal(before->password_hashes(), after.password_hashes());
  return fmt::format("The user {} is {}{}: {}{} {}", printable(after.name()),
                     is_new ? "created" : "changed", other_passwords ? ", and its passwords" : "",
                     after.enabled() ? "on" : "off", after.nopass() ? " nopass" : "",
                     printable(after.permissions_text(), User::kBytesMax));
}

}  // namespace

std::string Audit::describe(const ClientState& client, const CommandSpec& spec, Args args) {
  std::vector<std::string_view> words;
  for (size_t i = 0; i < args.size(); ++i) {
    words.push_back(is_secret(spec, args, i) ? kRedacted : args[i]);
  }
  return describe(client, words);
}

// No word is left out, or a client could hide the important ones behind others.
std::string Audit::describe(const ClientState& client, Args words) {
  std::string text =
      fmt::format("The user {} at {} has sent:", printable(client.login.user), client.address);
  for (const std::string_view word : words) text += " " + printable(word);
  return text;
}

std::string Audit::client_label(const ClientState& client) {
  if (client.login.user == kDefaultUser) return client.address;
  return fmt::format("{} (user {})", client.address, printable(client.login.user));
}

bool Audit::record_migration(const ClientState& client, Args args, uint64_t now_us) {
  // The options that follow have passwords, and any number of keys.
  constexpr size_t kWordsBeforeOptions = 6;
  return record_route(client, printable(args[1]) + " " + printable(args[2]),
                      args.first(kWordsBeforeOptions), now_us);
}

void Audit::record_read(const ClientState& client, Args args, uint64_t now_us) {
  // A backup is not refused because of its user's other routes.
  if (!record_route(client, lower_word(args[0]), args, now_us)) command(describe(client, args));
}

// Reports `words` if the route is new in this interval. False if the user has too many routes.
bool Audit::record_route(const ClientState& client, std::string_view route, Args words,
                         uint64_t now_us) {
  if (now_us >= copy_interval_end_us_) {
    copy_interval_end_us_ = now_us + kCopyIntervalUs;
    routes_.clear();
  }
  std::set<std::string>& routes = routes_[client.login.user];
  std::string whole = fmt::format("{} {}", split_address(client.address).host, route);
  if (routes.contains(whole)) return true;
  if (routes.size() == kRoutesMax) return false;
  routes.insert(std::move(whole));
  command(describe(client, words));
  return true;
}

void Audit::operator_logged_in(const ClientState& client) const {
  sink_(Severity::kWarning,
        fmt::format("The client {} has logged in with the operator's password.", client.address));
}

void Audit::login_failed(const std::string& address, const User* user, uint64_t now_us,
                         uint64_t count) {
  last_failure_ = fmt::format("The client {} has failed to log in as {}", address,
                              user != nullptr ? printable(user->name()) : "an unknown user");
  failures_ += count;
  tick(now_us);
}

void Audit::tick(uint64_t now_us) {
  if (failures_ == 0 || now_us < quiet_until_us_) return;
  quiet_until_us_ = now_us + kFailureIntervalUs;
  sink_(Severity::kWarning, failures_ == 1
                                ? last_failure_ + "."
                                : fmt::format("{}, the last of {} failed logins; see ACL LOG.",
                                              last_failure_, failures_));
  failures_ = 0;
}

void Audit::users_changed(const UserSet& before, const UserSet& after) const {
  for (const auto& [name, user] : after.all()) {
    const UserRef old = before.find(name);
    if (old == user || (old != nullptr && old->encode() == user->encode())) continue;
    sink_(Severity::kNote, user_change_text(old.get(), *user));
  }
  for (const auto& [name, user] : before.all()) {
    if (after.find(name) != nullptr) continue;
    sink_(Severity::kNote, fmt::format("The user {} is deleted.", printable(name)));
  }
}

}  // namespace raftkv::server::acl
