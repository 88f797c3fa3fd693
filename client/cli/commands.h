// The commands of raftkv-cli, for its table in cli.cc.
#pragma once

#include <memory>

#include "client/cli/cli.h"

namespace raftkv::client {

std::unique_ptr<CliCommand> make_status_command();
std::unique_ptr<CliCommand> make_doctor_command();
std::unique_ptr<CliCommand> make_events_command();
std::unique_ptr<CliCommand> make_put_command();
std::unique_ptr<CliCommand> make_get_command();
std::unique_ptr<CliCommand> make_del_command();
std::unique_ptr<CliCommand> make_incr_command();
std::unique_ptr<CliCommand> make_bench_command();
std::unique_ptr<CliCommand> make_members_list_command();
std::unique_ptr<CliCommand> make_members_add_command();
std::unique_ptr<CliCommand> make_members_remove_command();
std::unique_ptr<CliCommand> make_members_promote_command();
std::unique_ptr<CliCommand> make_members_replace_command();
std::unique_ptr<CliCommand> make_members_update_command();
std::unique_ptr<CliCommand> make_transfer_command();
std::unique_ptr<CliCommand> make_upgrade_status_command();
std::unique_ptr<CliCommand> make_upgrade_finish_command();
std::unique_ptr<CliCommand> make_shards_command();
std::unique_ptr<CliCommand> make_shards_create_command();
std::unique_ptr<CliCommand> make_shards_add_command();
std::unique_ptr<CliCommand> make_shards_rebalance_command();
std::unique_ptr<CliCommand> make_shards_move_command();
std::unique_ptr<CliCommand> make_shards_remove_command();
std::unique_ptr<CliCommand> make_shards_abort_command();
std::unique_ptr<CliCommand> make_shards_replace_command();
std::unique_ptr<CliCommand> make_snapshot_command();
std::unique_ptr<CliCommand> make_backup_command();
std::unique_ptr<CliCommand> make_backup_list_command();
std::unique_ptr<CliCommand> make_backup_verify_command();
std::unique_ptr<CliCommand> make_backup_expect_command();
std::unique_ptr<CliCommand> make_backup_end_command();
std::unique_ptr<CliCommand> make_restore_command();
std::unique_ptr<CliCommand> make_export_command();
std::unique_ptr<CliCommand> make_import_command();
std::unique_ptr<CliCommand> make_migrate_command();
std::unique_ptr<CliCommand> make_migrate_status_command();
std::unique_ptr<CliCommand> make_migrate_cutover_command();
std::unique_ptr<CliCommand> make_migrate_abort_command();
std::unique_ptr<CliCommand> make_compare_command();

}  // namespace raftkv::client
