#include "server/command/acl/accounts.h"

#include <utility>

namespace raftkv::server::acl {

Accounts::Accounts(UserSet users, NodePasswords passwords, bool locked)
    : users_(std::move(users)), passwords_(std::move(passwords)), locked_(locked) {
  password_required_ = verify(Login(), false) == nullptr;
}

bool Accounts::accepts_any_password(const User& user) const {
  return user.nopass() && (user.name() != kDefaultUser || passwords_.default_user_hashes.empty());
}

const User* Accounts::verify(const Login& login, bool from_loopback) const {
  const std::string& hash = login.password_hash;
  if (login.user == kOperator && from_loopback && is_among(hash, passwords_.operator_hashes)) {
    return &operator_;
  }
  const User* user = users_.find(login.user).get();
  if (locked_ || user == nullptr || !user->enabled()) return nullptr;
  if (login.proof == Login::Proof::kCertificate || accepts_any_password(*user)) return user;
  return is_among(hash, user->nopass() ? passwords_.default_user_hashes : user->password_hashes())
             ? user
             : nullptr;
}

const User* Accounts::find(const Login& login) const {
  if (login.user_id == kOperatorId) {
    return is_among(login.password_hash, passwords_.operator_hashes) ? &operator_ : nullptr;
  }
  const User* user = users_.find(login.user).get();
  return user != nullptr && user->id() == login.user_id ? user : nullptr;
}

}  // namespace raftkv::server::acl
