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
#include <span>
#include <string>
#include <vector>

#include <string_view>
#include "base/optional_system_calls.h"
#include "base/text/settings_text.h"
#include "resp/redis_version.h"
#include "server/command/core/command.h"
#include "server/command/core/version.h"
#include "server/http/metrics.h"
#include "server/net/fd_limit.h"
#include "server/peer/hello.h"
#include "server/process/log_output.h"
#include "server/process/restart_process.h"
#include "server/process/server.h"
#include "server/process/startup/daemon.h"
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
            "Validates the settings and the secret, password and certificate files, and any data "
            "files of Redis that the node would import, then exits "
            "with status 0 if they are valid, or 78 if not. This does not open any ports or change "
            "any files, so it is safe to run while the node is running.");
DEFINE_bool(force_new_cluster, false,
            "Recovers from a permanent loss of quorum. Stop the node first. By default, this only "
            "reports what the node's data directory contains. Add --yes_i_accept_data_loss to turn "
            "the node into a new single-node cluster.");
DEFINE_bool(yes_i_accept_data_loss, false, "Allows --force_new_cluster to make changes.");
DEFINE_bool(set_data_aside, false,
            "Moves the files in --data_dir into a new subdirectory, so that the node starts with "
            "no data. Stop the node first.");
DEFINE_bool(print_commands_md, false,
            "Prints docs/reference/commands.md, generated from the command table.");
DEFINE_bool(print_metrics_md, false,
            "Prints docs/reference/metrics.md, generated from the metric tables.");
DEFINE_bool(print_settings_md, false,
            "Prints docs/reference/settings.md, generated from the settings table.");

namespace {

constexpr char kUsage[] =
    R"(raftkv-server: a Redis-compatible server replicated with Raft.

Usage:
  raftkv-server [--config=FILE] [--name=value ...]
  raftkv-server [redis.conf] [--directive value ...]

Specify each setting as a flag, or as a line 'name = value' in FILE. Defaults are shown below.
The second form accepts the arguments of redis-server, and imports its dump or append-only files.

Examples:
  raftkv-server
      Runs a single node on port 6379 and on 127.0.0.1:7001, with its data in ./raftkv-data.
  raftkv-server /etc/redis/redis.conf --maxmemory-policy allkeys-lru
      Replaces a Redis server.
  raftkv-server --node_id=1 --cluster_secret_file=secret --cluster=1@a:7001@a:17001,2@b:7001@b:17001
      Runs node 1 of a new two-node cluster on hosts a and b. Use three nodes in production.
  raftkv-server --config=/etc/raftkv/raftkv.conf --check_config
      Validates the settings file before a restart.

Exit codes:
  0 after SIGTERM or SHUTDOWN, 74 after a failed disk write, 75 if the disk is too full to start,
  78 for a configuration error, 1 for any other failure.

)";

int fail(const std::string& what, int code = 1) {
  for (const std::string_view line : raftkv::settings_text::lines_of(what)) {
    std::fputs(fmt::format("raftkv-server: {}\n", line).c_str(), stderr);
  }
  return code;
}

bool has_flag_argument(const std::vector<std::string>& arguments, const char* name) {
  return std::ranges::any_of(arguments, [name](const std::string& argument) {
    return argument == std::string("--") + name || argument == std::string("-") + name;
  });
}

void print_version() {
  // Test fixtures and installers take the first number for the version of Redis.
  const std::string_view name = program_invocation_short_name;
  if (name == "redis-server" || name == "valkey-server") {
    std::printf("%s server v=%s ", name == "redis-server" ? "Redis" : "Valkey",
                raftkv::resp::kRedisVersion);
  }
  std::printf("raftkv-server version %s, peer protocol %u, cluster version %u, %s build\n",
              raftkv::server::kRaftkvVersion,
              static_cast<unsigned>(raftkv::server::kPeerProtocolVersion),
              raftkv::data::newest_cluster_version(), raftkv::server::kRaftkvBuild);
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
    const auto checked = raftkv::server::check_dump_values({.file = file,
                                                            .data_dir = config.data_dir,
                                                            .databases = config.replica.databases,
                                                            .shard = config.replica.shard});
    if (!checked) return fail(checked.error().text);
  }
  const auto folder = raftkv::storage::set_aside(config.data_dir);
  if (!folder) return fail(folder.error().text);
  if (!folder->empty()) {
    std::printf(
        "The old data was moved to %s. Delete that directory once you have verified the new "
        "data.\n",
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
  raftkv::server::flush_log_output();
  _exit(code);
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  if (has_flag_argument(arguments, "help") || has_flag_argument(arguments, "h")) {
    std::fputs((kUsage + raftkv::server::GivenSettings::help()).c_str(), stdout);
    return 0;
  }
  if (has_flag_argument(arguments, "version") || arguments == std::vector<std::string>{"-v"}) {
    print_version();
    return 0;
  }
  // Logs and snapshots have all values, and the hashes of all passwords.
  const mode_t inherited_umask = umask(S_IRWXG | S_IRWXO);
  raftkv::server::lift_soft_fd_limit();
  FLAGS_logtostderr = true;
  if (!arguments.empty() && raftkv::storage::RestoreJob::is_flag(arguments[0]))
    return raftkv::server::run_restore_job(arguments);
  auto given = raftkv::server::GivenSettings::read(arguments);
  if (!given) return fail(given.error().text, EX_CONFIG);
  if (given->redis().secret_in_arguments) raftkv::server::hide_arguments({argv + 1, argv + argc});
  if (given->redis().read_from_pipe && raftkv::server::has_restarted()) {
    return fail("cannot read the configuration from a pipe a second time; start the node again");
  }
  // An unset variable in a script must not start a node without its settings.
  if (const auto flag = gflags::GetCommandLineFlagInfoOrDie("config");
      !flag.is_default && flag.current_value.empty()) {
    return fail("--config requires a path", EX_CONFIG);
  }
  if (FLAGS_print_commands_md) {
    std::fputs(raftkv::server::commands_markdown(raftkv::server::CommandTable::instance()).c_str(),
               stdout);
    return 0;
  }
  if (FLAGS_print_metrics_md) {
    std::fputs(raftkv::server::metrics_markdown().c_str(), stdout);
    return 0;
  }
  if (FLAGS_print_settings_md) {
    std::fputs(raftkv::server::settings_markdown().c_str(), stdout);
    return 0;
  }
  // After a restart in place (restart_process.h), ps and pgrep would know this process as "exe".
  prctl(PR_SET_NAME, program_invocation_short_name);
  google::InitGoogleLogging(argv[0]);
  std::signal(SIGPIPE, SIG_IGN);
  raftkv::server::install_crash_handler(raftkv::server::flush_log_output);
  auto config = raftkv::server::make_config(*given);
  if (!config) return fail(given->with_location(config.error()), EX_CONFIG);
  config->redis.umask = inherited_umask;
  raftkv::avoid_optional_system_calls =
      (given->redis().used || config->redis.adopts_data) && prctl(PR_GET_SECCOMP) > 0;
  for (const std::string& name : given->redis().disabled_commands)
    raftkv::server::CommandTable::disable(name);
  if (FLAGS_force_new_cluster) return make_new_cluster(*config);
  if (FLAGS_set_data_aside) return set_data_aside(*config);
  raftkv::server::Daemon daemon(given->redis(), inherited_umask);
  if (!FLAGS_check_config) {
    const auto detached = daemon.start(raftkv::server::has_restarted());
    if (!detached) return fail(detached.error().text, EX_CONFIG);
  }
  const bool own_log = !FLAGS_check_config && raftkv::server::start_log_output(config->log_format);
  const auto require = [own_log](const raftkv::Result<>& step, int code) {
    if (!step) exit_on_startup_error(step.error().text, code, own_log);
  };
  const std::string unix_socket = config->unix_socket;
  const bool imports_rdb = !config->import_rdb.empty();
  raftkv::server::Server server(std::move(*config));
  require(server.read_secret_files(), EX_CONFIG);
  require(server.resolve_hosts(), EX_CONFIG);
  if (FLAGS_check_config) {
    require(server.check_redis_files(), EX_CONFIG);
    fmt::print("The settings are valid. The node's own data {} not checked.\n",
               imports_rdb ? "and the import_rdb file were" : "was");
    std::fflush(stdout);
    _exit(0);  // only run() closes the server's event loop
  }
  // A service manager retries after EX_TEMPFAIL, so the node returns once there is disk space.
  const raftkv::Result<> started = server.start();
  require(started,
          !started && started.error().code == raftkv::ErrorCode::kDiskFull ? EX_TEMPFAIL : 1);
  require(server.check_settings_for_members(), EX_CONFIG);
  daemon.started(unix_socket);
  return server.run() ? 0 : 1;
}
