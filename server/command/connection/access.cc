#include "server/command/connection/access.h"

#include <algorithm>
#include <utility>

#include "server/command/connection/client_command.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server::acl {
namespace {

Login password_login(Credentials credentials) {
  return {.user = std::string(credentials.user),
          .proof = Login::Proof::kPassword,
          .password_hash = hash_password(credentials.password)};
}

bool may_keep_subscriptions(const User& user, const Subscriber& subscriber) {
  for (const ChannelKind kind :
       {ChannelKind::kChannel, ChannelKind::kPattern, ChannelKind::kShard}) {
    for (const auto& subscription : subscriber.names(kind)) {
      const auto permits = [&](const Selector& selector) {
        return selector.permits_channel(subscription.first, kind == ChannelKind::kPattern);
      };
      if (std::ranges::none_of(user.selectors(), permits)) return false;
    }
  }
  return true;
}

}  // namespace

void Access::set_passwords(NodePasswords passwords) {
  passwords_ = std::move(passwords);
  accounts_revision_ = 0;
}

void Access::set_locked(bool locked) {
  locked_ = locked;
  accounts_revision_ = 0;
}

const std::shared_ptr<const Accounts>& Access::accounts() const {
  if (accounts_revision_ != users_.revision_in_force()) {
    accounts_ = std::make_shared<Accounts>(users_.in_force(), passwords_, locked_);
    accounts_revision_ = users_.revision_in_force();
  }
  return accounts_;
}

// --- logins -------------------------------------------------------------------------------------

void Access::accept(ClientState& client, Login login, const User& user) {
  login.user_id = user.id();
  login.number = ++last_login_;
  login.verified_revision = users_.revision();
  client.login = std::move(login);
  client.authenticated = true;
}

void Access::reset_login(ClientState& client, std::string_view certificate_name) {
  client.login = {};
  client.authenticated = false;
  if (!certificate_name.empty()) {
    const Login login{.user = std::string(certificate_name), .proof = Login::Proof::kCertificate};
    if (const User* user = accounts()->verify(login, client.from_loopback)) {
      return accept(client, login, *user);
    }
  }
  if (!password_required()) accept(client, {}, *users_.in_force().find(kDefaultUser));
}

bool Access::is_wrong(const ClientState& client, Credentials credentials) const {
  return !locked_ &&
         accounts()->verify(password_login(credentials), client.from_loopback) == nullptr;
}

std::expected<void, std::string_view> Access::log_in(NodeControl& node, ClientState& client,
                                                     Credentials credentials,
                                                     std::string_view command) {
  // Only a transaction can try again before the connection has paused.
  if (client.guesses_passwords) return std::unexpected(kTooManyGuesses);
  const Login login = password_login(credentials);
  if (const User* user = accounts()->verify(login, client.from_loopback)) {
    accept(client, login, *user);
    if (client.login.user_id == kOperatorId) audit_.operator_logged_in(client);
    return {};
  }
  client.guesses_passwords =
      guesses_.count_failure(client.address, login.user + login.password_hash, node.monotonic_us());
  // Repeating one password is no guess, but it must not keep the node busy either.
  client.guesses_passwords |= !client.authenticated && client.commands > GuessLimiter::kBurst;
  // The password may be right: this node can't tell.
  if (locked_ && credentials.user != kOperator) return std::unexpected(kUsersLost);
  ++node.stats().wrong_passwords;
  denials_.add({"auth", client.multi_queued >= 0 ? "multi" : "toplevel", command, credentials.user,
                client_line(client, node.monotonic_us())},
               node.wall_us() / 1000);
  audit_.login_failed(client.address, users_.in_force().find(credentials.user).get(),
                      node.monotonic_us());
  return std::unexpected(locked_ ? kUsersLost : kWrongPassword);
}

// --- calls --------------------------------------------------------------------------------------

bool Access::has_stale_credentials(const Login& login) const {
  const uint64_t learned = shares_users_ ? users_.revision_in_force() : users_.learned_revision();
  return !is_confirmed(login.number) && learned > login.verified_revision &&
         login.user_id != kOperatorId &&
         accounts()->verify(login, /*from_loopback=*/false) == nullptr;
}

Denial Access::check_uncached(const Login& login, const CommandSpec& spec, Args args) const {
  if (login.user_id == kOperatorId) return {};
  const auto judge = [&](const User* user) {
    if (user != nullptr && user->id() == login.user_id) return authorize(*user, spec, args);
    return (spec.flags & kNoAuth) != 0 ? Denial() : Denial{Denial::Reason::kCommand, &spec};
  };
  const User* user =
      has_stale_credentials(login) ? nullptr : users_.in_force().find(login.user).get();
  if (const Denial denial = judge(user)) return denial;
  if (const std::deque<UserRef>* versions = users_.in_flight(login.user)) {
    for (const UserRef& version : *versions) {
      if (const Denial denial = judge(version.get())) return denial;
    }
  } else if (user != nullptr && user->id() == login.user_id) {
    login.revision = users_.revision();
    login.rules = user->is_unrestricted() ? nullptr : user;
  }
  return {};
}

void Access::record(NodeControl& node, const ClientState& client, const Denial& denial,
                    std::string_view context) {
  DenialLog::DeniedAttempt denied{"key", context, denial.object, client.login.user, ""};
  Stats& stats = node.stats();
  if (denial.reason == Denial::Reason::kChannel) {
    denied.reason = "channel";
    ++stats.denied_channels;
  } else if (denial.reason == Denial::Reason::kKey) {
    ++stats.denied_keys;
  } else {
    denied.reason = "command";
    denied.object = CommandTable::instance().full_name(*denial.command);
    ++stats.denied_commands;
  }
  const std::string line = client_line(client, node.monotonic_us());
  denied.client = line;
  denials_.add(denied, node.wall_us() / 1000);
}

// --- changes of users ---------------------------------------------------------------------------

bool Access::is_revoked(const ClientState& client) const {
  if (!client.authenticated) return false;
  const User* user = accounts()->find(client.login);
  if (user == nullptr || has_stale_credentials(client.login)) return true;
  // ACL channel rules do not apply to subscriptions at the Sentinel port.
  if (client.subscriber == nullptr || client.sentinel || user->is_unrestricted()) return false;
  return !may_keep_subscriptions(*user, *client.subscriber);
}

}  // namespace raftkv::server::acl
