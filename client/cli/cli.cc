#include "client/cli/cli.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <memory>
#include <utility>

#include "base/closest_word.h"
#include "base/topology.h"
#include "client/cli/commands.h"
#include "client/cli/local_node.h"
#include "client/cli/password.h"
#include "client/connection.h"

namespace raftkv::client {
namespace {

struct CliCommandSpec {
  std::string_view name;
  std::string_view summary;
  std::string_view details;
  std::unique_ptr<CliCommand> (*make)();
};

constexpr std::array kCommands = {
    CliCommandSpec{
        "status", "the leader, and each node's role and lag",
        "Queries each node directly. Exits with 0 if a leader is known and a majority is up.\n"
        "--watch shows what happens as it happens.",
        make_status_command},
    CliCommandSpec{
        "doctor", "what is wrong with the cluster, and what to do",
        "Asks every node. Exits with 0 if all is well or there are only notes, with 1 if\n"
        "there is a warning or an error, and with 2 if no node could be asked.",
        make_doctor_command},
    CliCommandSpec{
        "events", "recent events of all nodes",
        "Elections, members, snapshots, slow disks and the like, of all nodes in one list.",
        make_events_command},
    CliCommandSpec{"put", "write a key", "Prints OK once a majority has it on disk.",
                   make_put_command},
    CliCommandSpec{"get", "read a key",
                   "Prints the newest value; (nil) and exit code 1 if there is no such key.",
                   make_get_command},
    CliCommandSpec{"del", "delete a key", "Prints 1 if the key was there, 0 if not.",
                   make_del_command},
    CliCommandSpec{"incr", "add to a number", "Prints the new value. A missing key counts as 0.",
                   make_incr_command},
    CliCommandSpec{
        "bench", "measure throughput and latency",
        "Counts an operation only when it was acknowledged. Latency is from sending to the reply;\n"
        "with --pipeline, to the last reply of its batch.",
        make_bench_command},
    CliCommandSpec{"members list", "who belongs to the cluster", "As the leader sees it.",
                   make_members_list_command},
    CliCommandSpec{
        "members add", "add a node",
        "Start it first: raftkv-server --join --node_id N --listen HOST:PORT --cluster_id ID.\n"
        "Waits until it has caught up and votes. Repeating the command is safe.",
        make_members_add_command},
    CliCommandSpec{
        "members remove", "remove a node",
        "A leader transfers leadership first. Repeat the command only if the outcome is unknown.",
        make_members_remove_command},
    CliCommandSpec{"members promote", "promote a learner to voter",
                   "Needed only after add --no_promote.", make_members_promote_command},
    CliCommandSpec{
        "members replace", "replace a member with a new node",
        "Adds the new node, waits until it votes, then removes the old one. With the same\n"
        "addresses, the order is reversed. Repeating the command is safe.",
        make_members_replace_command},
    CliCommandSpec{"members update", "change the addresses of a member",
                   "Run this before starting the node at its new addresses.",
                   make_members_update_command},
    CliCommandSpec{"transfer", "transfer leadership to another node",
                   "Clients wait for a few milliseconds, and no command fails.",
                   make_transfer_command},
    CliCommandSpec{
        "upgrade status", "the cluster version, and what each node supports",
        "An upgrade is unfinished while a node supports a newer version than the cluster has.",
        make_upgrade_status_command},
    CliCommandSpec{"upgrade finish", "let the cluster use what the new release has added",
                   "All nodes must run the new release. After this, no node can roll back.\n"
                   "Repeating the command is safe.",
                   make_upgrade_finish_command},
    CliCommandSpec{
        "shards create", "join empty or restored clusters as shards",
        "Each has its number from its setting `shard`, or from its restored data. One restored\n"
        "shard alone becomes an ordinary cluster. Repeating the command is safe.",
        make_shards_create_command},
    CliCommandSpec{
        "shards add", "add an empty cluster as a shard",
        "Start it first, with a free number as its setting `shard`, and with the same secret. It\n"
        "gets slots by shards rebalance. Repeating the command is safe.",
        make_shards_add_command},
    CliCommandSpec{
        "shards rebalance", "spread the slots evenly over the shards",
        "No downtime: each move pauses writes at its source for a few milliseconds. After an\n"
        "interruption, run it again.",
        make_shards_rebalance_command},
    CliCommandSpec{"shards move", "move slots to a shard",
                   "Like shards rebalance, but for the given slots.", make_shards_move_command},
    CliCommandSpec{
        "shards remove", "move all slots of a shard away, and remove it",
        "Stop its nodes only when this has succeeded. After an interruption, run it again.",
        make_shards_remove_command},
    CliCommandSpec{"shards abort", "end the running or interrupted move",
                   "Its slots stay at their source, and the target deletes its copy.",
                   make_shards_abort_command},
    CliCommandSpec{
        "shards replace", "replace lost shards with restored or empty clusters",
        "--nodes names a surviving shard. All survivors must answer. Repeating the command\n"
        "is safe.",
        make_shards_replace_command},
    // After "shards ...", which it would match, too.
    CliCommandSpec{"shards", "the slots, keys and state of each shard",
                   "Exits with 1 if a shard does not serve.", make_shards_command},
    CliCommandSpec{
        "snapshot", "take a snapshot on a node",
        "Waits until the snapshot is on the node's disk. Costs nothing if there is nothing new.",
        make_snapshot_command},
    // Before "backup", which would match, too.
    CliCommandSpec{
        "backup list", "what an archive or a data directory can restore",
        "Checks all files, and shows the times, the gaps and the flushes. Asks no node.\n"
        "Exits with 1 if a file is damaged, or if nothing can be restored.",
        make_backup_list_command},
    CliCommandSpec{
        "backup verify", "prove by a trial restore that a backup works",
        "Restores the newest state, compares it with the cluster's digest, and tells the cluster\n"
        "the result. Needs raftkv-server, as much memory as a node, and room in TMPDIR.",
        make_backup_verify_command},
    CliCommandSpec{"backup expect", "let the cluster warn until a backup works",
                   "raftkv-cli backup does this itself, but only once it can log in.",
                   make_backup_expect_command},
    CliCommandSpec{"backup end", "tell the cluster that a backup was ended on purpose",
                   "Clears the backup's warning. Stop raftkv-cli backup first. No file is removed.",
                   make_backup_end_command},
    CliCommandSpec{"backup", "add a snapshot and the log to an archive",
                   "Each cluster gets a folder of its own. With --follow it keeps copying every "
                   "committed write,\n"
                   "so that any moment can be restored, and it checks and repairs the archive.",
                   make_backup_command},
    CliCommandSpec{
        "restore", "write the data of an earlier moment to an RDB file",
        "From an archive, or from the data directory of a node, which may be running. Asks no\n"
        "node, and changes nothing. Needs raftkv-server, and as much memory as a node.",
        make_restore_command},
    CliCommandSpec{
        "export", "write the data of the running cluster to an RDB file",
        "Has a node take a snapshot, downloads it, and verifies it. Stock Redis loads the file.",
        make_export_command},
    CliCommandSpec{
        "import", "import the keys of RDB files",
        "Checks the whole file first. If the cluster can't hold part of it, nothing is sent.\n"
        "Existing keys are left alone and counted, unless --replace is given.",
        make_import_command},
    CliCommandSpec{"migrate status", "the progress of a migration",
                   "Exits with 1 if no migration runs, or if it has lost its source or is silent.",
                   make_migrate_status_command},
    CliCommandSpec{
        "migrate cutover", "move the writes from the source to the cluster",
        "Pauses the writes at the source, waits for the last ones, fences the source, and ends\n"
        "import mode. If it fails, the source accepts writes again.",
        make_migrate_cutover_command},
    CliCommandSpec{"migrate abort", "end a migration without a cutover",
                   "Changes nothing at the source. The cluster keeps the keys that it has.",
                   make_migrate_abort_command},
    CliCommandSpec{
        "migrate", "copy a running Redis or Valkey, and follow its writes",
        "Needs an empty cluster, which refuses other writes until migrate cutover or migrate\n"
        "abort. Runs until then. After an interruption, run it again.",
        make_migrate_command},
    CliCommandSpec{
        "compare", "compare the keys of a Redis with the cluster's",
        "Compares the type, value and TTL of every key, even during a migration. Exits with 1 and\n"
        "names the first differences, if there are any.",
        make_compare_command},
};

// The headings of the overview, each with the first command below it.
constexpr std::pair<std::string_view, std::string_view> kCommandHeadings[] = {
    {"status", "Look at the cluster"},
    {"put", "Read and write keys"},
    {"members list", "Change members and releases"},
    {"shards create", "Spread the data over several clusters"},
    {"snapshot", "Back up and move data"}};

constexpr std::string_view kOverviewEnd = R"(
Examples:
  raftkv-cli doctor
      On the machine of a node, whose settings file has the addresses, the password and TLS.
  raftkv-cli status --watch --nodes 10.0.0.1:7001
      From anywhere. One node that is up is enough.
  raftkv-cli export --out backup.rdb --nodes rediss://10.0.0.1:7001 --cacert ca.crt --user backup
      With TLS, as a user whose password is in RAFTKV_PASSWORD.

Environment:
  RAFTKV_NODES
      The default of --nodes.
  RAFTKV_CONFIG
      The settings file that is read if no nodes are given; by default /etc/raftkv/raftkv.conf.
  RAFTKV_USER, RAFTKV_PASSWORD_FILE, RAFTKV_PASSWORD, REDISCLI_AUTH
      The login.
  RAFTKV_CACERT, RAFTKV_CERT, RAFTKV_KEY
      The files for TLS.

)";

constexpr std::string_view kExitCodes =
    "Exit codes:\n"
    "  0 done, 1 failed (only import, migrate and shards may have done a part) or no such key, 2 "
    "wrong\n"
    "  command line, 3 outcome unknown: the write may or may not have happened, 74 done, but the\n"
    "  output can't be written.\n";

// Returns the command named by the first one or two `words`; null if there is none.
const CliCommandSpec* find_command(std::span<const std::string> words) {
  const std::string two = words.size() > 1 ? words[0] + " " + words[1] : "";
  for (const CliCommandSpec& entry : kCommands) {
    if (entry.name == words[0] || entry.name == two) return &entry;
  }
  return nullptr;
}

size_t command_name_word_count(const CliCommandSpec& entry) {
  return entry.name.find(' ') == std::string_view::npos ? 1 : 2;
}

// The error for words that are not a command.
std::string unknown_command(std::span<const std::string> words) {
  std::string possible;
  for (const CliCommandSpec& entry : kCommands) {
    if (entry.name.starts_with(words[0] + " ")) {
      possible += fmt::format("{}{}", possible.empty() ? "" : ", ", entry.name);
    }
  }
  if (words[0] == "set") return "there is no 'set': did you mean put?";
  if (possible.empty()) {
    std::vector<std::string> names;
    for (const CliCommandSpec& entry : kCommands) names.emplace_back(entry.name);
    const std::string closest = closest_word(words[0], names);
    return fmt::format("unknown command '{}'{}; for Redis commands use redis-cli", words[0],
                       closest.empty() ? "" : fmt::format(", did you mean {}?", closest));
  }
  return fmt::format("'{}' is not a complete command: {}",
                     fmt::join(words.first(std::min<size_t>(2, words.size())), " "), possible);
}

// packaging/manuals.py reads this text, and that of command_help().
std::string overview() {
  std::string text =
      "raftkv-cli: talks to a RaftKV cluster.\n\nUsage:\n"
      "  raftkv-cli COMMAND [--flag value ...]\n\n"
      "raftkv-cli help COMMAND shows its flags. For any other Redis command use redis-cli.\n";
  for (const CliCommandSpec& entry : kCommands) {
    for (const auto& [first, heading] : kCommandHeadings) {
      if (first == entry.name) text += fmt::format("\n{}:\n", heading);
    }
    text += fmt::format("  {:<16}  {}\n", entry.name, entry.summary);
  }
  return fmt::format("{}{}{}", text, kOverviewEnd, kExitCodes);
}

int usage_error(const Console& console, std::string_view what, std::string_view see) {
  console.err(fmt::format("raftkv-cli: {}\nSee: raftkv-cli {}\n", what, see));
  return kExitUsage;
}

std::string command_help(const CliCommandSpec& entry, const Flags& flags) {
  return fmt::format("raftkv-cli {}: {}.\n{}\n\nFlags (--flag value or --flag=value):\n{}\n{}",
                     entry.name, entry.summary, entry.details, flags.help(), kExitCodes);
}

// Returns the nodes to use without --nodes: RAFTKV_NODES, else those in the local settings file,
// whose password and TLS key are used for no other addresses. An unusable file only causes a
// warning, because some commands ask no node. This is not the flag's default value, because the
// help would print the password of a URL.
LocalNode default_nodes(const Console& console) {
  const char* from_environment = std::getenv("RAFTKV_NODES");
  if (from_environment != nullptr && *from_environment != '\0') return {.nodes = from_environment};
  LocalNode fallback{.nodes = "127.0.0.1:7001"};
  const auto local = find_local_node();
  if (local) return local->value_or(fallback);
  console.err(
      fmt::format("raftkv-cli: {}; so --nodes is {}\n", local.error().text, fallback.nodes));
  return fallback;
}

// The password that the user has given, or else that of `node`.
Result<std::string> password_for(const CommonFlags& common, const LocalNode& node) {
  auto given = find_password(common.password_file, {"RAFTKV_PASSWORD", "REDISCLI_AUTH"});
  if (!given) {
    return std::unexpected(
        fmt::format("--password_file {}: {}", common.password_file, given.error().text));
  }
  if (!given->empty() || (!common.user.empty() && common.user != "default")) return given;
  if (node.password_file.empty()) return node.password;
  auto stored = find_password(node.password_file, {});
  if (stored) return stored;
  return std::unexpected(fmt::format("{}: {}", node.password_file, stored.error().text));
}

int run_command(const CliCommandSpec& entry, std::span<const std::string> args,
                const Console& console) {
  const std::unique_ptr<CliCommand> command = entry.make();
  CommonFlags common;
  Flags flags;
  command->declare(flags);
  if (command->takes_shard()) {
    flags.number("shard", &common.shard, 0, kShardsMax,
                 "if there are several shards: only the one with this number");
  }
  common.declare(flags);
  for (const std::string& arg : args) {
    if (arg == "--help" || arg == "-h") {
      console.out(command_help(entry, flags));
      return kExitOk;
    }
  }
  const std::string see = fmt::format("help {}", entry.name);
  if (const auto parsed = flags.parse(args); !parsed) {
    return usage_error(console, fmt::format("{}: {}", entry.name, parsed.error().text), see);
  }
  const LocalNode local =
      common.nodes.empty() ? default_nodes(console) : LocalNode{.nodes = common.nodes};
  const char* from_environment = std::getenv("RAFTKV_NODES");
  common.names_nodes =
      !common.nodes.empty() || (from_environment != nullptr && local.nodes == from_environment);
  common.tls.complete_from(local);
  const auto urls = common.tls.read_urls(local.nodes);
  const auto nodes = urls ? parse_addresses(urls->addresses) : std::unexpected(urls.error());
  if (!nodes) {
    return usage_error(console, fmt::format("{}: --nodes: {}", entry.name, nodes.error().text),
                       see);
  }
  const auto password = password_for(common, local);
  if (!password) {
    return usage_error(console, fmt::format("{}: {}", entry.name, password.error().text), see);
  }
  auto tls = common.tls.options();
  if (!tls) return usage_error(console, fmt::format("{}: {}", entry.name, tls.error().text), see);
  Connection::use_tls(std::move(*tls));
  Connection::use_password(urls->password.empty() ? *password : urls->password,
                           urls->user.empty() ? common.user : urls->user);
  return command->run(console, *nodes, common);
}

}  // namespace

CommonFlags::CommonFlags() {
  if (const char* from_environment = std::getenv("RAFTKV_USER")) user = from_environment;
  if (const char* from_environment = std::getenv("RAFTKV_PASSWORD_FILE"))
    password_file = from_environment;
}

void CommonFlags::declare(Flags& flags) {
  flags.text(
      "nodes", &nodes,
      "host:port or rediss://user:password@host:port of the nodes, separated by commas; one that\n"
      "      is up is enough to find the others (default: RAFTKV_NODES, or else those in\n"
      "      /etc/raftkv/raftkv.conf, or else 127.0.0.1:7001)");
  flags.text("user", &user, "the user to log in as; or the environment variable RAFTKV_USER");
  flags.text(
      "password_file", &password_file,
      "a file whose first line is the password of the nodes. Without it the environment variable\n"
      "      RAFTKV_PASSWORD_FILE is used, or RAFTKV_PASSWORD, or REDISCLI_AUTH");
  tls.declare(flags);
  flags.number("timeout_ms", &timeout_ms, 1, 3'600'000,
               "how long one command may take with all its retries, in milliseconds");
  flags.toggle("json", &json, "print one JSON object instead of text");
}

int run_cli(std::span<const std::string> args, const Console& console) {
  const std::string first = args.empty() ? "" : args.front();
  if (first == "--help" || first == "-h" || (first == "help" && args.size() == 1)) {
    console.out(overview());
    return kExitOk;
  }
  if (first == "--version") {
    console.out("raftkv-cli " RAFTKV_VERSION "\n");
    return kExitOk;
  }
  if (first.empty()) return usage_error(console, "no command is given", "--help");
  const bool help = first == "help";
  const std::span<const std::string> words = help ? args.subspan(1) : args;
  const CliCommandSpec* entry = find_command(words);
  if (entry == nullptr) return usage_error(console, unknown_command(words), "--help");
  if (help) {
    const std::string flag = "--help";
    return run_command(*entry, {&flag, 1}, console);
  }
  return run_command(*entry, words.subspan(command_name_word_count(*entry)), console);
}

}  // namespace raftkv::client
