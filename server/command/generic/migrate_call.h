// The arguments of MIGRATE. The session executes it (server/session/key_migration.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/core/key_spec.h"

namespace raftkv::server::generic {

// A parsed MIGRATE call. The views point into the command's arguments, which must outlive it.
struct MigrateCall {
  std::string_view host{};
  uint16_t port = 0;  // 0: the argument is no port
  std::string_view database{};
  uint64_t timeout_ms = 0;
  bool copy = false;
  bool replace = false;
  Args credentials{};  // the arguments for AUTH; empty: none
  Args keys{};
};

// Parses MIGRATE's arguments. On failure returns the error message, without RESP's '-' and CRLF.
Result<MigrateCall> read_migrate(Args args);

// For KeySpec::find: return the index of MIGRATE's single key argument, and of the first key after
// KEYS. A call uses only one of the two forms; the function for the other returns 0.
size_t single_migrated_key(Args args);
size_t first_migrated_key(Args args);
// For CommandSpec::secret: true if args[index] is a user name or password after AUTH or AUTH2.
bool is_secret_of_migrate(Args args, size_t index);

}  // namespace raftkv::server::generic
