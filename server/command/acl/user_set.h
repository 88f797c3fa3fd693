// Users by name. There is always one with the name `default`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/acl/user.h"

namespace raftkv::server::acl {

class UserSet {
 public:
  using ByName = std::map<std::string, UserRef, std::less<>>;

  UserSet();

  // Null if there is none.
  UserRef find(std::string_view name) const;
  const ByName& all() const { return users_; }
  // A null `user` removes the name.
  void put(std::string_view name, UserRef user);
  // The total size of all users' names and encoded rules.
  size_t bytes() const { return bytes_; }

  // How many changes of users the log has had. While it is 0, each node uses its own aclfile.
  uint64_t changes = 0;

  // Encodes the users for a snapshot. Returns "" while `changes` is 0, so that releases without ACL
  // users can read the snapshot.
  std::string encode() const;
  // The error says what is wrong with the bytes.
  static Result<UserSet> decode(std::string_view bytes);

 private:
  ByName users_;
  size_t bytes_ = 0;
};

// The size of the user's name and encoded rules, as UserSet::bytes() counts it; 0 for null.
size_t encoded_user_bytes(const UserRef& user);

}  // namespace raftkv::server::acl
