// A user: its passwords and its selectors. Users that are shared never change, so any thread may
// read them.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/acl/selector.h"

namespace raftkv::server::acl {

// SHA-256, as 64 hexadecimal digits. No password is kept in any other form.
std::string hash_password(std::string_view password);
// True if `hashes` contains `hash`. Compares in constant time.
bool is_among(std::string_view hash, std::span<const std::string> hashes);

struct RuleError {
  std::string rule;  // may be a password. Empty: the reason is about all rules together
  std::string reason;
};

class User {
 public:
  static constexpr size_t kBytesMax = size_t{64} << 10;  // of name and rules

  // A new user is off, and may do nothing.
  User(std::string name, uint64_t id) : name_(std::move(name)), id_(id) {}
  // Returns a user with the rules "on nopass ~* &* +@all", like `default` in a new cluster.
  static User unrestricted(std::string name, uint64_t id);

  // Applies the rules of ACL SETUSER. After an error, some of them have been applied.
  std::expected<void, RuleError> apply(Args rules);

  const std::string& name() const { return name_; }
  // Distinguishes this user from an earlier one of the same name, which was deleted.
  uint64_t id() const { return id_; }
  bool enabled() const { return enabled_; }
  bool nopass() const { return nopass_; }
  std::span<const std::string> password_hashes() const { return hashes_; }
  std::vector<std::string_view> flags() const;
  // The root selector (the rules outside of parentheses) comes first.
  std::span<const Selector> selectors() const { return selectors_; }
  bool is_unrestricted() const { return selectors_.front().permits_all(); }
  // The rules of all selectors, as in ACL LIST.
  std::string permissions_text() const;

  // For the log and for snapshots: the id and the rules, one in each line. decode() reads what
  // any release has encoded, even if it does not know a command in it.
  std::string encode() const;
  static Result<User> decode(std::string_view name, std::string_view bytes);

 private:
  Result<> apply(std::string_view rule, UnknownNamePolicy unknown);
  Result<> change_password(std::string_view rule);
  Result<> add_selector(std::string_view rules, UnknownNamePolicy unknown);

  std::string name_;
  uint64_t id_;
  bool enabled_ = false;
  bool nopass_ = false;
  bool skips_sanitizing_ = false;  // only displayed: RESTORE always checks its payload
  std::vector<std::string> hashes_;
  std::vector<Selector> selectors_{1};
};

using UserRef = std::shared_ptr<const User>;

}  // namespace raftkv::server::acl
