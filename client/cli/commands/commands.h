// The commands of raftkv-cli. Each function is defined in the file of its name.
#pragma once

#include "client/cli/commands/command.h"

namespace raftkv::client {

CliCommandSpecs status_commands();
CliCommandSpecs doctor_commands();
CliCommandSpecs events_commands();
CliCommandSpecs key_commands();
CliCommandSpecs bench_commands();
CliCommandSpecs proxy_commands();
CliCommandSpecs changes_commands();
CliCommandSpecs members_commands();
CliCommandSpecs upgrade_commands();
CliCommandSpecs shards_commands();
CliCommandSpecs reshard_commands();
CliCommandSpecs export_commands();
CliCommandSpecs import_commands();
CliCommandSpecs backup_commands();
CliCommandSpecs restore_commands();
CliCommandSpecs migrate_commands();

}  // namespace raftkv::client
