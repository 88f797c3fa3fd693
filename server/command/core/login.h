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
  std::string password_hash{};     // of kPassword
  uint64_t number = 0;             // counts the logins at this node
  uint64_t verified_revision = 0;  // Users::revision() when its credentials were verified

  // What the audit trail has of this login, so that a copy in many parts is one event.
  bool audited_log_read = false;
  uint64_t audited_snapshot_index = 0;
};

}  // namespace raftkv::server::acl
