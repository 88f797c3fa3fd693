// Copies ACL users and function libraries. Redis does not replicate its users, so both are read by
// commands: when the migration starts, and again at the cutover.
#pragma once

#include <set>
#include <string>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/migrate/target.h"

namespace raftkv::client {

// Makes the function libraries of the cluster equal to those of the source. With `dry_run`, here
// and below, it changes nothing, but still fails for a definition that the cluster would refuse.
Result<> copy_functions(Shards& shards, Target& target, bool dry_run = false);

// The users of the source that the cluster does not have, and that are not skipped.
Result<std::set<std::string>> new_users(Shards& shards, Target& target, const SkipRules& skip);
// Makes the users with these names equal to those of the source, or deletes them. Other users of
// the cluster are never changed, but reported if they differ. These include `default` and the user
// of this process, so a migration can neither open the cluster nor lock its operator out.
Result<> copy_users(Shards& shards, Target& target, const std::set<std::string>& names,
                    const SkipRules& skip, Reporter& reporter, bool dry_run = false);

// All of the above, as far as `skip` allows. `copied_users` are those of an earlier copy.
Result<> copy_users_and_functions(Shards& shards, Target& target,
                                  std::set<std::string> copied_users, const SkipRules& skip,
                                  Reporter& reporter, bool dry_run);

}  // namespace raftkv::client
