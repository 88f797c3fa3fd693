// Who may log in at this node: the users in force, and the passwords in the node's own files.
// Immutable, so any thread may read it.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/command/acl/user_set.h"
#include "server/command/core/login.h"

namespace raftkv::server::acl {

// The built-in user `operator` has all permissions, but exists only on a node with a password for
// it, and only for loopback clients. It is the way in if the cluster's ACL locks everybody out.
inline constexpr std::string_view kOperator = "operator";
inline constexpr uint64_t kOperatorId = UINT64_MAX;

// The SHA-256 hashes of the passwords in this node's own files.
struct NodePasswords {
  // `requirepass`. They replace `nopass` in the rules of the user `default`.
  std::vector<std::string> default_user_hashes{};
  std::vector<std::string> operator_hashes{};
};

class Accounts {
 public:
  // `locked`: only the operator can log in.
  Accounts(UserSet users, NodePasswords passwords, bool locked);

  bool locked() const { return locked_; }

  const UserSet& users() const { return users_; }
  // True if this user accepts any password (`nopass`).
  bool accepts_any_password(const User& user) const;
  // False if a new connection is logged in as `default` without AUTH.
  bool password_required() const { return password_required_; }

  // The user that the login claims to be, if its credentials are valid; else null. Ignores
  // Login::user_id.
  const User* verify(const Login& login, bool from_loopback) const;
  // The user of a client that has logged in; null if it does not exist any more.
  const User* find(const Login& login) const;

 private:
  UserSet users_;
  NodePasswords passwords_;
  User operator_ = User::unrestricted(std::string(kOperator), kOperatorId);
  bool locked_;
  bool password_required_;
};

}  // namespace raftkv::server::acl
