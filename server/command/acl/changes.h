// ACL SETUSER, DELUSER and LOAD. The leader computes their result, and the log gets that instead
// of the call: the same two words, and then the name and the encoded rules of each user that
// changes, with empty rules for a deletion. So the log has no password, and followers need neither
// the leader's aclfile nor its table of commands.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/acl/users.h"
#include "server/command/core/command.h"
#include "server/command/core/settings.h"

namespace raftkv::server::acl {

// The CommandSpec::secret of these three commands.
bool is_secret_of_change(Args args, size_t index);

// Replies to a client's call. Returns the command for the log, or nothing if no user changes.
std::vector<std::string> plan_change(const Users& users, const Settings& settings, Args args,
                                     resp::ReplyWriter& reply);
// Executes such a command of the log.
void apply_change(Users& users, Args logged, data::UndoLog& undo);

// The ACL SETUSER that a CONFIG SET of `requirepass` alone stands for. Nothing for other calls, and
// if it asks for no password while the user `default` has none of its own.
std::optional<std::vector<std::string>> setuser_for(Args config_set, const Users& users);

}  // namespace raftkv::server::acl
