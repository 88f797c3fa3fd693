// Users as lines of text: Redis's aclfile, and ACL LIST.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/acl/user_set.h"

namespace raftkv::server::acl {

// Limits for all ACL users together. Each snapshot and each state digest encodes all users in one
// step, which must stay short.
inline constexpr size_t kUsersMax = 10'000;
inline constexpr size_t kUsersBytesMax = size_t{4} << 20;
// Returns the error if `users` or `bytes` exceeds its limit; else empty.
std::string validate_user_limits(size_t users, size_t bytes);

// Formats a user as a line of ACL LIST or the aclfile, with `flags` after its name: "user alice on
// #5e88... ~cache:* resetchannels -@all +get".
std::string acl_file_line(const User& user, Args flags);

// Parses an aclfile. Each user gets the id that `id_of` returns for its name. The error names the
// first wrong line, and shows no password.
Result<UserSet> parse_acl_file(std::string_view text,
                               const std::function<uint64_t(std::string_view name)>& id_of);

// False if the user's line would be refused or read as another user: the name is empty, or a rule
// comes from a later release.
bool survives_acl_file(const User& user);

}  // namespace raftkv::server::acl
