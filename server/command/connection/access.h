// Authenticates the clients of a node, and authorizes their calls (docs/internals/network.md,
// "Users"). Main thread only.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <string_view>

#include "server/command/acl/accounts.h"
#include "server/command/acl/audit.h"
#include "server/command/acl/authorize.h"
#include "server/command/acl/denial_log.h"
#include "server/command/acl/guess_limiter.h"
#include "server/command/acl/users.h"
#include "server/command/core/client_state.h"
#include "server/command/core/node_control.h"

namespace raftkv::server::acl {

inline constexpr std::string_view kWrongPassword =
    "WRONGPASS invalid username-password pair or user is disabled.";
inline constexpr std::string_view kTooManyGuesses =
    "WRONGPASS too many failed login attempts on this connection; try again in a second";
inline constexpr std::string_view kUsersLost =
    "LOADING the users file is missing; clients are refused until this node has resynced";
inline constexpr std::string_view kUsersOutdated =
    "TRYAGAIN cannot check permissions, because this node may be missing recent ACL changes; "
    "wait until it has caught up, or log in as the operator";

struct Credentials {
  std::string_view user;
  std::string_view password;
};

class Access {
 public:
  // `users` must outlive this object.
  explicit Access(const Users& users) : users_(users) {}

  void set_passwords(NodePasswords passwords);
  const std::shared_ptr<const Accounts>& accounts() const;
  bool password_required() const { return accounts()->password_required(); }
  const Users& users() const { return users_; }

  // --- logins

  // Resets the client to the login of a new connection. It is the user that its certificate names,
  // if there is such a user, or else `default`, which may need a password.
  void reset_login(ClientState& client, std::string_view certificate_name = {});
  // True if log_in() would find the password wrong.
  bool is_wrong(const ClientState& client, Credentials credentials) const;
  // Checks the password; if it is right, the client becomes that user. A failure goes to ACL LOG,
  // with `command`. The wrong passwords of other connections never cause a failure.
  std::expected<void, std::string_view> log_in(NodeControl& node, ClientState& client,
                                               Credentials credentials, std::string_view command);

  // --- calls

  // Authorizes a call. The rules in force and each uncommitted change of the user must permit it,
  // because the call follows these changes in the log. The user's rules are cached in `login`.
  Denial check(const Login& login, const CommandSpec& spec, Args args) const {
    if (login.revision != users_.revision()) [[unlikely]]
      return check_uncached(login, spec, args);
    return login.rules == nullptr ? Denial() : authorize(*login.rules, spec, args);
  }
  // True while a change of the user is in flight. A denial may not be final then.
  bool is_changing(const Login& login) const { return users_.in_flight(login.user) != nullptr; }
  // Records a denial in ACL LOG and in INFO's counters. `context`: "toplevel", "multi" or "lua".
  void record(NodeControl& node, const ClientState& client, const Denial& denial,
              std::string_view context);

  // --- changes of users

  // True if the connection must be closed: its user is deleted, or has lost a channel to which it
  // subscribes.
  bool is_revoked(const ClientState& client) const;
  // A node may lack changes of users that are committed, and so accept a revoked password.
  // Therefore a login is verified again whenever the node learns of changes, until
  // confirm_logins() says that the node has all changes from before the login with that number.
  uint64_t last_login() const { return last_login_; }
  void confirm_logins(uint64_t last) { confirmed_login_ = last; }
  bool is_confirmed(uint64_t login_number) const { return login_number <= confirmed_login_; }
  // With several shards even a change that this node commits as the leader may be older than a
  // login, because shard 1 has committed it first.
  void set_shares_users(bool shares) { shares_users_ = shares; }

  // True while the node has reason to believe that its users are out of date.
  bool may_lack_changes() const { return may_lack_changes_; }
  void set_may_lack_changes(bool may_lack) { may_lack_changes_ = may_lack; }
  // A leader proposes a change of users only when its followers have heard of it. `changes`: the
  // UserSet::changes that they have heard of.
  void set_announced(uint64_t changes) { announced_changes_ = changes; }
  bool has_unannounced_change() const {
    return users_.executed().changes > announced_changes_ &&
           users_.executed().changes > users_.in_force().changes;
  }
  // See Accounts::locked().
  void set_locked(bool locked);

  DenialLog& denials() { return denials_; }
  Audit& audit() { return audit_; }

 private:
  void accept(ClientState& client, Login login, const User& user);
  bool has_stale_credentials(const Login& login) const;
  Denial check_uncached(const Login& login, const CommandSpec& spec, Args args) const;

  const Users& users_;
  NodePasswords passwords_;
  mutable std::shared_ptr<const Accounts> accounts_;
  mutable uint64_t accounts_revision_ = 0;  // Users::revision_in_force() of accounts_
  bool may_lack_changes_ = false;
  bool locked_ = false;
  bool shares_users_ = false;
  uint64_t announced_changes_ = UINT64_MAX;
  uint64_t last_login_ = 0;
  uint64_t confirmed_login_ = UINT64_MAX;
  GuessLimiter guesses_;
  DenialLog denials_;
  Audit audit_;
};

}  // namespace raftkv::server::acl
