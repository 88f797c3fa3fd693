// The commands of Redis, Valkey, KeyDB and Dragonfly that RaftKV lacks. Users that were written for
// those servers name them, and such a rule matches nothing here. Any other unknown name is refused,
// because a misspelled "-flushal" would leave a command permitted.
#pragma once

#include <string_view>

namespace raftkv::server::acl {

// `name` is in lower case, as in a rule: "arcount", "commandlog|len", "json.get".
bool is_absent_command(std::string_view name);

}  // namespace raftkv::server::acl
