// The arguments of MIGRATE. The session executes it (server/session/migration.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <string_view>

#include "server/command/core/key_spec.h"

namespace raftkv::server::generic {

// Views of the arguments.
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

// The error has neither '-' nor CRLF.
std::expected<MigrateCall, const char*> read_migrate(Args args);

// For KeySpec::find. A call has either its single key, or those after KEYS.
size_t single_migrated_key(Args args);
size_t first_migrated_key(Args args);
// For CommandSpec::secret.
bool is_secret_of_migrate(Args args, size_t index);

}  // namespace raftkv::server::generic
