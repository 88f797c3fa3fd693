// The identity of a connection. Plain data, which Access fills in (access.h).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace raftkv::server::acl {

class User;

inline constexpr std::string_view kDefaultUser = "default";

struct Login {
  enum class Proof : uint8_t { kNone, kPassword, kCertificate };

  // A cache, valid while Users::revision() is `revision`.
  mutable uint64_t revision = 0;
  mutable const User* rules = nullptr;  // null: the user may do everything

  std::string user{kDefaultUser};
  uint64_t user_id = 0;  // User::id()
  Proof proof = Proof::kNone;
  std::string password_hash{};  // of kPassword
};

}  // namespace raftkv::server::acl
