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

// True if argument `index` of ACL SETUSER, DELUSER or LOAD must be redacted (CommandSpec::secret).
bool is_secret_of_user_change(Args args, size_t index);

// Computes the result of ACL SETUSER, DELUSER or LOAD and writes the reply. Returns the command to
// log, which is empty after an error or if no user changes.
// `shared_version`: see ShardRecord.
std::vector<std::string> plan_change(const Users& users, const Settings& settings,
                                     uint64_t shared_version, Args args, resp::ReplyWriter& reply);
// Applies a logged command that plan_change() has made. Returns the users that it deletes.
std::vector<UserRef> apply_change(Users& users, Args logged, data::UndoLog& undo);

// Translates CONFIG SET requirepass (with no other setting) into ACL SETUSER default. Returns
// nothing for other calls, and for an empty password if `default` is `nopass` already.
std::optional<std::vector<std::string>> setuser_for_requirepass(Args config_set,
                                                                const Users& users);

// True for ACL LOAD. It is never forwarded, because the file of another node may be outdated, and
// would bring revoked passwords back.
bool loads_acl_file(const CommandSpec& spec);
inline constexpr std::string_view kForwardedLoadError =
    "ERR ACL LOAD would read the aclfile of another node; update the file on the leader (of shard "
    "1, if there are several shards), and connect to that node directly";

}  // namespace raftkv::server::acl
