#include "client/cli/cli.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <ranges>
#include <utility>

#include "base/shard/topology.h"
#include "base/text/closest_word.h"
#include "client/cli/commands/commands.h"
#include "client/cli/flags/local_node.h"
#include "client/cli/flags/password.h"
#include "client/connection.h"

namespace raftkv::client {
namespace {

struct Section {
  std::string_view heading;
  std::vector<CliCommandSpecs> groups;
};

const std::vector<Section> kSections = {
    {"Inspect the cluster", {status_commands(), doctor_commands(), events_commands()}},
    {"Read and write keys", {key_commands(), bench_commands(), proxy_commands()}},
    {"Manage change streams", {changes_commands()}},
    {"Manage members and upgrades", {members_commands(), upgrade_commands()}},
    {"Manage shards", {shards_commands(), reshard_commands()}},
    {"Back up, restore and migrate data",
     {export_commands(), import_commands(), backup_commands(), restore_commands(),
      migrate_commands()}}};

auto all_commands() {
  return kSections | std::views::transform(&Section::groups) | std::views::join | std::views::join;
}

constexpr std::string_view kOverviewEnd = R"(
Examples:
  raftkv-cli doctor
      When run on a node, reads the addresses, password and TLS options from the settings file.
  raftkv-cli status --watch --nodes 10.0.0.1:7001
      Works from any machine. One reachable node is enough to discover the others.
  raftkv-cli export --out backup.rdb --nodes rediss://10.0.0.1:7001 --cacert ca.crt --user backup
      Connects with TLS, and authenticates with the password in RAFTKV_PASSWORD.

Environment:
  RAFTKV_NODES
      The default for --nodes.
  RAFTKV_CONFIG
      The settings file to read if no nodes are specified (default: /etc/raftkv/raftkv.conf).
  RAFTKV_USER, RAFTKV_PASSWORD_FILE, RAFTKV_PASSWORD, REDISCLI_AUTH
      The credentials to authenticate with.
  RAFTKV_CACERT, RAFTKV_CERT, RAFTKV_KEY
      The CA certificate, client certificate and private key files for TLS.

)";

constexpr std::string_view kExitCodes =
    "Exit codes:\n"
    "  0: Success.\n"
    "  1: The command failed, or the key was not found. Only the 'changes', 'import', 'migrate'\n"
    "     and 'shards' commands can leave partial changes behind.\n"
    "  2: Usage error.\n"
    "  3: The outcome is unknown. The write may or may not have been applied.\n"
    "  74: The command ran, but its output could not be written.\n";

// Returns the command named by the first one or two `words`; null if there is none.
const CliCommandSpec* find_command(std::span<const std::string> words) {
  const std::string two = words.size() > 1 ? words[0] + " " + words[1] : "";
  const CliCommandSpec* one_word = nullptr;
  for (const CliCommandSpec& entry : all_commands()) {
    if (entry.name == two) return &entry;
    if (entry.name == words[0]) one_word = &entry;
  }
  return one_word;
}

size_t command_name_word_count(const CliCommandSpec& entry) {
  return entry.name.find(' ') == std::string_view::npos ? 1 : 2;
}

// The error for words that are not a command.
std::string unknown_command(std::span<const std::string> words) {
  if (words[0].starts_with('-'))
    return "the command must come before its flags, as in 'raftkv-cli status --nodes HOST:PORT'";
  std::string possible;
  for (const CliCommandSpec& entry : all_commands()) {
    if (entry.name.starts_with(words[0] + " ")) {
      possible += fmt::format("{}{}", possible.empty() ? "" : ", ", entry.name);
    }
  }
  if (words[0] == "set") return "unknown command 'set'; did you mean 'put'?";
  if (possible.empty()) {
    std::vector<std::string> names;
    for (const CliCommandSpec& entry : all_commands()) names.emplace_back(entry.name);
    // "del" is a Redis command, not a misspelling of "get".
    const std::string closest = words[0] == "del" ? "" : closest_word(words[0], names);
    return fmt::format("unknown command '{}'{}; use redis-cli for Redis commands", words[0],
                       closest.empty() ? "" : fmt::format(" (did you mean '{}'?)", closest));
  }
  if (words.size() == 1 || words[1].starts_with('-'))
    return fmt::format("'{}' requires a subcommand; use one of: {}", words[0], possible);
  return fmt::format("unknown command '{} {}'; use one of: {}", words[0], words[1], possible);
}

std::string summary_line(const CliCommandSpec& entry) {
  return fmt::format("  {:<16}  {}\n", entry.name, entry.summary);
}

// Lists the commands that begin with this word, such as "members"; empty if there are none.
std::string subcommands_of(const std::string& word) {
  std::string text;
  for (const CliCommandSpec& entry : all_commands()) {
    if (entry.name.starts_with(word + " ")) text += summary_line(entry);
  }
  return text;
}

// packaging/manuals.py reads this text, and that of command_help().
std::string overview() {
  std::string text =
      "raftkv-cli: the administration tool for RaftKV clusters.\n"
      "\n"
      "Usage:\n"
      "  raftkv-cli COMMAND [--flag value ...]\n"
      "\n"
      "Run 'raftkv-cli help COMMAND' to list a command's flags. Use redis-cli for Redis "
      "commands.\n";
  for (const Section& section : kSections) {
    text += fmt::format("\n{}:\n", section.heading);
    for (const CliCommandSpec& entry : std::views::join(section.groups))
      text += summary_line(entry);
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
  if (from_environment != nullptr && *from_environment != '\0')
    return with_local_tls(from_environment);
  LocalNode fallback{.nodes = "127.0.0.1:7001"};
  const auto local = find_local_node();
  if (local) return local->value_or(fallback);
  console.err(fmt::format("raftkv-cli: {}; falling back to --nodes {}\n", local.error().text,
                          fallback.nodes));
  return fallback;
}

// Uses the password that the user has given, or else that of `node`.
Result<Login> login_for(const CommonFlags& common, const Urls& urls, const LocalNode& node) {
  auto given = find_password(common.password_file, {"RAFTKV_PASSWORD", "REDISCLI_AUTH"});
  if (!given) {
    return std::unexpected(
        fmt::format("--password_file {}: {}", common.password_file, given.error().text));
  }
  const std::string& user = urls.user.empty() ? common.user : urls.user;
  if (!urls.password.empty()) return Login(user, urls.password);
  if (!given->empty() || (!common.user.empty() && common.user != "default"))
    return Login(user, *given, common.password_file);
  if (node.password_file.empty()) return Login(user, node.password);
  auto stored = read_password(node.password_file);
  if (stored) return Login(user, *stored, node.password_file);
  return std::unexpected(fmt::format("{}: {}", node.password_file, stored.error().text));
}

int run_command(const CliCommandSpec& entry, std::span<const std::string> args,
                const Console& console) {
  const std::unique_ptr<CliCommand> command = entry.make();
  CommonFlags common;
  common.command = entry.name;
  common.timeout_ms = command->default_timeout().count();
  Flags flags;
  command->declare(flags);
  if (command->takes_shard()) {
    flags.number("shard", &common.shard, 1, kShardsMax,
                 "in a sharded cluster, act only on the shard with this number");
  }
  common.declare(flags);
  for (size_t i = 0; i < args.size(); ++i) {
    // With a value, -h is redis-cli's host option, for which parse() has a hint.
    const bool has_value = i + 1 < args.size() && !args[i + 1].starts_with('-');
    if (args[i] == "--help" || (args[i] == "-h" && !has_value)) {
      console.out(command_help(entry, flags));
      return kExitOk;
    }
  }
  const std::string see = fmt::format("help {}", entry.name);
  if (const auto parsed = flags.parse(args); !parsed) {
    return usage_error(console, fmt::format("{}: {}", entry.name, parsed.error().text), see);
  }
  const LocalNode local =
      common.nodes.empty() ? default_nodes(console) : with_local_tls(common.nodes);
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
  const auto login = login_for(common, *urls, local);
  if (!login) {
    return usage_error(console, fmt::format("{}: {}", entry.name, login.error().text), see);
  }
  auto tls = common.tls.options(console.err);
  if (!tls) return usage_error(console, fmt::format("{}: {}", entry.name, tls.error().text), see);
  Connection::use_tls(std::move(*tls));
  Connection::use_login(*login);
  return command->run(console, *nodes, common);
}

}  // namespace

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
  if (first.empty()) return usage_error(console, "no command specified", "--help");
  const bool help = first == "help";
  const std::span<const std::string> words = help ? args.subspan(1) : args;
  const CliCommandSpec* entry = find_command(words);
  if (entry == nullptr) {
    const std::string subcommands = subcommands_of(words[0]);
    const bool wants_list = words.size() == 1 ? help : words[1] == "--help" || words[1] == "-h";
    if (subcommands.empty() || !wants_list)
      return usage_error(console, unknown_command(words), "--help");
    console.out(subcommands + "\nRun 'raftkv-cli help COMMAND' to list a command's flags.\n");
    return kExitOk;
  }
  if (help) {
    const std::string flag = "--help";
    return run_command(*entry, {&flag, 1}, console);
  }
  return run_command(*entry, words.subspan(command_name_word_count(*entry)), console);
}

}  // namespace raftkv::client
