#include "server/command/acl/audit.h"

#include <fmt/args.h>
#include <fmt/format.h>

#include <algorithm>
#include <optional>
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
  std::ranges::replace_if(shown, [](char c) { return c < ' ' || c > '~'; }, '?');
  return text.size() > bytes_max ? shown + "..." : shown;
}

std::string user_change_text(const User* before, const User& after) {
  const bool is_new = before == nullptr || before->id() != after.id();
  const bool other_passwords =
      !is_new && !std::ranges::equal(before->password_hashes(), after.password_hashes());
  return fmt::format(
      "User {} was {}{}: {}{} {}", printable(after.name()), is_new ? "created" : "changed",
      other_passwords ? " (including its passwords)" : "", after.enabled() ? "on" : "off",
      after.nopass() ? " nopass" : "", printable(after.permissions_text(), User::kBytesMax));
}

// Tools send the RAFT.* commands, and operators rarely know them. So events say what they mean.
struct Paraphrase {
  std::string_view command;
  std::string_view subcommand;
  size_t words;           // how many words `text` covers; further ones, such as FORCE, are appended
  std::string_view text;  // {n} is the command's word n
};

// The first match counts. Most commands are recorded before their outcome is known: hence "asked".
constexpr Paraphrase kParaphrases[] = {
    {"raft.snapshot", "read", 6, "read snapshot {2} for a backup"},
    {"raft.backup", "log", 4, "read the log for a backup, starting at index {2}"},
    {"raft.backup", "expect", 4, "asked to monitor the backup at {2}"},
    {"raft.backup", "end", 3, "asked to stop monitoring the backup at {2}"},
    {"raft.changes", "set", 3, "asked to set the rule of the change stream {2}"},
    {"raft.changes", "del", 3, "asked to delete the rule of the change stream {2}"},
    {"raft.import", "begin", 5, "asked to resume the import from {3}"},
    {"raft.import", "begin", 4, "asked to start an import from {3}"},
    {"raft.import", "end", 3, "asked to end the import"},
    {"raft.members", "add", 5,
     "asked to add node {2} with client address {3} and peer address {4}"},
    {"raft.members", "update", 5,
     "asked to change the addresses of node {2} to {3} (client) and {4} (peer)"},
    {"raft.members", "promote", 3, "asked to promote node {2} to a voter"},
    {"raft.members", "remove", 3, "asked to remove node {2}"},
    {"raft.resetclock", "", 1, "asked to reset the cluster's clock"},
    {"raft.setting", "", 3, "asked to set {1} to '{2}'"},
    {"raft.shard", "join", 2, "asked this shard to join a cluster"},
    {"raft.shard", "grant", 2, "asked to add, replace or remove a shard"},
    {"raft.shard", "learn", 2, "sent a topology update"},
    {"raft.shard", "fence", 3,
     "asked to cancel any earlier moves of slots {2} by starting a new epoch"},
    {"raft.shard", "import", 5, "asked to import slots {3}"},
    {"raft.shard", "pause", 3, "asked to pause writes for up to {2} ms for a slot handoff"},
    {"raft.shard", "handoff", 8, "asked to hand off slots {2} to shard {4}"},
    {"raft.shard", "leave", 2, "asked this shard to leave its cluster"},
    {"raft.transfer", "", 2, "asked to transfer leadership to node {1}"},
    {"raft.transfer", "", 1, "asked to transfer leadership"},
    {"raft.upgrade", "finish", 2, "asked to finish the upgrade"},
};

std::string printable_words(Args words) {
  std::string text;
  for (const std::string_view word : words) text += printable(word) + " ";
  if (!text.empty()) text.pop_back();
  return text;
}

std::optional<std::string> paraphrase(Args words) {
  for (const Paraphrase& row : kParaphrases) {
    if (words.size() < row.words || !same_word(words[0], row.command)) continue;
    if (!row.subcommand.empty() && !same_word(words[1], row.subcommand)) continue;
    fmt::dynamic_format_arg_store<fmt::format_context> values;
    for (const std::string_view word : words.first(row.words)) values.push_back(printable(word));
    std::string text = fmt::vformat(row.text, values);
    if (words.size() > row.words) text += " (" + printable_words(words.subspan(row.words)) + ")";
    return text;
  }
  return std::nullopt;
}

}  // namespace

Audit::Record Audit::describe(const ClientState& client, const CommandSpec& spec, Args args) {
  std::vector<std::string_view> words;
  for (size_t i = 0; i < args.size(); ++i) {
    words.push_back(is_secret(spec, args, i) ? kRedacted : args[i]);
  }
  return describe(client, words);
}

// The log gets every word, or a client could hide the important ones behind others.
Audit::Record Audit::describe(const ClientState& client, Args words) {
  const std::string who =
      fmt::format("User {} at {}", printable(client.login.user), client.address);
  Record record{fmt::format("{} sent: {}", who, printable_words(words))};
  if (const auto action = paraphrase(words)) record.summary = fmt::format("{} {}.", who, *action);
  return record;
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
        {fmt::format("Client {} logged in with the operator password.", client.address)});
}

void Audit::login_failed(const std::string& address, const User* user, uint64_t now_us,
                         uint64_t count) {
  last_failure_ = fmt::format("Client {} failed to log in as {}", address,
                              user != nullptr ? printable(user->name()) : "an unknown user");
  failures_ += count;
  tick(now_us);
}

void Audit::tick(uint64_t now_us) {
  if (failures_ == 0 || now_us < quiet_until_us_) return;
  quiet_until_us_ = now_us + kFailureIntervalUs;
  sink_(Severity::kWarning,
        {failures_ == 1 ? last_failure_ + "."
                        : fmt::format("{} (the latest of {} failed logins); see ACL LOG.",
                                      last_failure_, failures_)});
  failures_ = 0;
}

void Audit::users_changed(const UserSet& before, const UserSet& after) const {
  for (const auto& [name, user] : after.all()) {
    const UserRef old = before.find(name);
    if (old == user || (old != nullptr && old->encode() == user->encode())) continue;
    sink_(Severity::kNote, {user_change_text(old.get(), *user)});
  }
  for (const auto& [name, user] : before.all()) {
    if (after.find(name) != nullptr) continue;
    sink_(Severity::kNote, {fmt::format("User {} was deleted.", printable(name))});
  }
}

}  // namespace raftkv::server::acl
