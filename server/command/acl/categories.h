// The categories of commands, as bits, so that a rule is checked without comparing names.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "server/command/core/command.h"

namespace raftkv::server::acl {

// The names of Redis's ACL categories, in the order of ACL CAT, without '@'.
std::span<const std::string_view> all_categories();
// Returns the bit of the ACL category `name` (case-insensitive); 0 if there is none.
uint32_t category_bit(std::string_view name);
// True for a category of Redis 8 or its modules that has no command here. Rules may name it, so
// that the users of such a server can be imported.
bool is_unsupported_category(std::string_view name);

// Returns the command's ACL categories as bits. `spec` must be from the CommandTable. Any thread.
uint32_t categories_of(const CommandSpec& spec);

}  // namespace raftkv::server::acl
