// raftkv-server: reads the flags, then serves until it is told to stop.
#include <fmt/format.h>
#include <gflags/gflags.h>
#include <glog/logging.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sysexits.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <string>
#include <vector>

#include "server/command/core/command.h"
#include "server/command/core/version.h"
#include "server/net/fd_limit.h"
#include "server/peer/hello.h"
#include "server/process/log_output.h"
#include "server/process/server.h"
#include "server/recovery/crash_report.h"
#include "server/recovery/dump_reader.h"
#include "server/recovery/new_cluster.h"
#include "server/restore/commands.h"
#include "server/settings/config.h"
#include "server/settings/given_settings.h"
#include "server/settings/setting_table.h"
#include "storage/data/cluster_version.h"
#include "storage/log/identity.h"

DEFINE_bool(check_config, false,
            "Checks the settings and the files of secrets, passwords and certificates that they "
            "name, and exits with 0 or 78. Opens no port and changes nothing, so the node may be "
            "running.");
DEFINE_bool(force_new_cluster, false,
            "Offline, when a quorum is permanently lost: reports what the data of --node_id in "
            "--data_dir holds, and with --yes_i_accept_data_loss makes it a cluster of its own.");
DEFINE_bool(yes_i_accept_data_loss, false, "Lets --force_new_cluster write.");
DEFINE_bool(set_data_aside, false,
            "Offline: empties --data_dir by moving its files into a new folder in it.");
DEFINE_string(list_backup, "",
              "Offline, for raftkv-cli backup list: an archive or data directory.");
DEFINE_string(restore, "", "Offline, for raftkv-cli restore: an archive or data directory.");
DEFINE_string(restore_out, "", "The RDB file that --restore writes.");
DEFINE_string(restore_until, "", "The time whose state --restore writes.");
DEFINE_uint64(restore_before_index, 0, "The first log entry that --restore leaves out.");
DEFINE_uint32(restore_shard, 0, "The only shard that --restore and --list_backup look at.");
DEFINE_string(restore_slots, "",
              "The slots that --restore collects for --restore_shard from all archives.");
DEFINE_string(restore_deployment, "", "The id of the deployment whose shards --restore writes.");
DEFINE_bool(print_json, false, "Lets --list_backup and --restore print one JSON object.");
DEFINE_bool(print_commands_md, false,
            "Prints docs/reference/commands.md, generated from the command table.");
DEFINE_bool(print_settings_md, false,
            "Prints docs/reference/settings.md, generated from the table of settings.");

namespace {

constexpr char kUsage[] =
    R"(raftkv-server: a Redis server whose data is replicated by Raft.

Usage:
  raftkv-server [--config=FILE] [--name=value ...]

Each setting is a flag, shown below with its default, or a line 'name = value' in that file.

Examples:
  raftkv-server
      One node on 127.0.0.1:7001, with its data in ./raftkv-data.
  raftkv-server --node_id=1 --cluster_secret_file=secret --cluster=1@a:7001@a:17001,2@b:7001@b:17001
      The first node of a new cluster on the machines a and b. Production needs three.
  raftkv-server --config=/etc/raftkv/raftkv.conf --check_config
      Checks that file before a restart.

Exit codes:
  0 after SIGTERM or SHUTDOWN, 74 if the disk has failed a write, 78 if a setting is wrong, 1 for
  any other failure.

)";

int fail(const std::string& what, int code = 1) {
  std::fprintf(stderr, "raftkv-server: %s\n", what.c_str());
  return code;
}

bool has_flag_argument(const std::vector<std::string>& arguments, const char* name) {
  return std::ranges::any_of(arguments, [name](const std::string& argument) {
    return argument == std::string("--") + name || argument == std::string("-") + name;
  });
}

// Runs --force_new_cluster, with the addresses from --listen or --cluster if one is given.
int make_new_cluster(const raftkv::server::Config& config) {
  raftkv::server::NewClusterOptions options{.data_dir = config.data_dir,
                                            .node_id = config.node_id,
                                            .addresses = {},
                                            .write = FLAGS_yes_i_accept_data_loss,
                                            .node_name = config.node_name};
  if (!config.unparsed.listen.empty() || !config.unparsed.cluster.empty()) {
    options.addresses = config.announced;
  }
  const auto report = raftkv::server::force_new_cluster(options);
  if (!report) return fail(report.error().text);
  std::fputs(report->c_str(), stdout);
  return 0;
}

// Runs --set_data_aside. A file that is to replace the data is verified first.
int set_data_aside(const raftkv::server::Config& config) {
  if (const std::string file = raftkv::server::staged_dump(config.data_dir); !file.empty()) {
    const auto checked = raftkv::server::check_dump({.file = file,
                                                     .data_dir = config.data_dir,
                                                     .databases = config.replica.databases,
                                                     .shard = config.replica.shard});
    if (!checked) return fail(checked.error().text);
  }
  const auto folder = raftkv::storage::set_aside(config.data_dir);
  if (!folder) return fail(folder.error().text);
  if (!folder->empty()) {
    std::printf("The old data are in %s. Delete that folder when you have checked the new data.\n",
                folder->c_str());
  }
  return 0;
}

// Reports why the start has failed, and exits. Nothing is served yet, so no cleanup is needed.
[[noreturn]] void exit_on_startup_error(const std::string& what, int code, bool into_log) {
  if (into_log) {
    LOG(ERROR) << what;
  } else {
    fail(what, code);
  }
  std::fflush(stderr);
  _exit(code);
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  if (has_flag_argument(arguments, "help") || has_flag_argument(arguments, "h")) {
    std::fputs((kUsage + raftkv::server::GivenSettings::help()).c_str(), stdout);
    return 0;
  }
  if (has_flag_argument(arguments, "version")) {
    std::printf("raftkv-server version %s, peer protocol %u, cluster version %u, %s build\n",
                raftkv::server::kRaftkvVersion,
                static_cast<unsigned>(raftkv::server::kPeerProtocolVersion),
                raftkv::data::newest_cluster_version(), raftkv::server::kRaftkvBuild);
    return 0;
  }
  // Logs and snapshots have all values, and the hashes of all passwords.
  umask(S_IRWXG | S_IRWXO);
  raftkv::server::lift_soft_fd_limit();
  FLAGS_logtostderr = true;
  auto given = raftkv::server::GivenSettings::read(arguments);
  if (!given) return fail(given.error().text, EX_CONFIG);
  // An unset variable in a script must not start a node instead, nor one without its settings.
  for (const char* name : {"config", "list_backup", "restore"}) {
    const auto flag = gflags::GetCommandLineFlagInfoOrDie(name);
    if (!flag.is_default && flag.current_value.empty())
      return fail(fmt::format("--{} needs a path", name), EX_CONFIG);
  }
  if (FLAGS_print_commands_md) {
    std::fputs(raftkv::server::commands_markdown(raftkv::server::CommandTable::instance()).c_str(),
               stdout);
    return 0;
  }
  if (FLAGS_print_settings_md) {
    std::fputs(raftkv::server::settings_markdown().c_str(), stdout);
    return 0;
  }
  if (!FLAGS_list_backup.empty()) {
    return raftkv::server::run_list_backup(FLAGS_list_backup, FLAGS_restore_shard,
                                           FLAGS_print_json);
  }
  if (!FLAGS_restore.empty()) {
    return raftkv::server::run_restore({.from = FLAGS_restore,
                                        .out = FLAGS_restore_out,
                                        .until = FLAGS_restore_until,
                                        .before_index = FLAGS_restore_before_index,
                                        .shard = FLAGS_restore_shard,
                                        .slots = FLAGS_restore_slots,
                                        .deployment = FLAGS_restore_deployment,
                                        .json = FLAGS_print_json});
  }
  // After a restart in place (restart_process.h), ps and pgrep would know this process as "exe".
  prctl(PR_SET_NAME, program_invocation_short_name);
  google::InitGoogleLogging(argv[0]);
  std::signal(SIGPIPE, SIG_IGN);
  raftkv::server::install_crash_handler();
  auto config = raftkv::server::make_config(*given);
  if (!config) return fail(given->with_location(config.error().text), EX_CONFIG);
  if (FLAGS_force_new_cluster) return make_new_cluster(*config);
  if (FLAGS_set_data_aside) return set_data_aside(*config);
  const bool own_log = !FLAGS_check_config && raftkv::server::start_log_output(config->log_format);
  const auto require = [own_log](const raftkv::Result<>& step, int code) {
    if (!step) exit_on_startup_error(step.error().text, code, own_log);
  };
  raftkv::server::Server server(std::move(*config));
  require(server.read_secret_files(), EX_CONFIG);
  require(server.resolve_hosts(), EX_CONFIG);
  if (FLAGS_check_config) {
    std::puts("The settings are valid. The data and the file of import_rdb were not checked.");
    std::fflush(stdout);
    _exit(0);  // only run() closes the server's event loop
  }
  require(server.start(), 1);
  require(server.check_settings_for_members(), EX_CONFIG);
  server.run();
  return 0;
}
