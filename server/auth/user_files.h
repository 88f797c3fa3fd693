// The files from which a node learns of users besides its log. Each function blocks, and its error
// is one line for the operator.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/command/acl/users.h"

namespace raftkv::server {

Result<std::string> read_acl_text(const std::string& acl_file);

// The hashes of the passwords in DATA_DIR/operator_password; none if there is no such file.
Result<std::vector<std::string>> read_operator_passwords(const std::string& data_dir);

// DATA_DIR/users has the users that this node has applied last. Without it, a node would be open
// to all while it loads its snapshot. `encoded`: UserSet::encode() at this index of the log.
Result<> write_applied_users(const std::string& data_dir, uint64_t index,
                             const std::string& encoded);

// What DATA_DIR/users says about the node.
enum class UsersFile : uint8_t {
  kMissing,
  kInitial,  // it is from the first start: index 0
  kApplied,
};

struct UsersAtStart {
  UsersFile file;
  std::string warning{};
};

// Loads `users` from the aclfile (empty: there is none) and from DATA_DIR/users. An invalid aclfile
// is only a warning once the cluster has users of its own.
// `directives`: RedisOptions::users, which take the place of `acl_file`.
Result<UsersAtStart> read_users_at_start(const std::string& data_dir, const std::string& acl_file,
                                         std::string_view directives, acl::Users& users);

}  // namespace raftkv::server
