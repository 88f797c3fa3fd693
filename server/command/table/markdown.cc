// Writes docs/reference/commands.md from the command table.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <map>

#include "server/command/core/describe.h"
#include "server/command/core/subcommand_text.h"

namespace raftkv::server {
namespace {

// The order of the chapters. Families that are not named here follow, and the internal commands
// come last.
constexpr std::string_view kFamilies[] = {
    "string",       "hash",       "list",        "set",    "sorted-set", "stream",
    "geo",          "bitmap",     "hyperloglog", "json",   "bloom",      "generic",
    "transactions", "connection", "server",      "pubsub", "cluster",    "raft"};

constexpr std::string_view kPreface =
    "# Commands\n"
    "\n"
    "Generated from the command table by `raftkv-server --print_commands_md`; do not edit.\n"
    "\n"
    "*Arity* is the number of arguments, including the command name; -N means at least N. "
    "*Since* is the Redis version that introduced the command, unless noted otherwise. "
    "*Remarks* describe differences from Redis.\n";

constexpr std::string_view kRaftIntroduction = "These commands are specific to RaftKV.\n\n";

constexpr std::string_view kInternalIntroduction =
    "These commands are used only by `raftkv-cli` and in the Raft log. "
    "They may change in any release, and applications must not call them; "
    "see [stability.md](stability.md). They are listed here because they appear in ACL rules. "
    "`COMMAND DOCS` reports them with the `syscmd` flag.\n\n";

// Text for a cell of a table, which can't contain a plain '|' or a line's end.
std::string escape_table_cell(std::string_view text) {
  std::string result;
  for (const char c : text) {
    if (c == '|') result += '\\';
    result += c == '\n' ? ' ' : c;
  }
  return result;
}

std::string title_of(std::string_view family) {
  if (family == "json") return "JSON";
  std::string title(family);
  if (!title.empty() && title[0] >= 'a' && title[0] <= 'z') title[0] += 'A' - 'a';
  return title;
}

std::string upper_name(const NamedCommand& command) {
  std::string name = command.full_name();
  for (char& c : name) {
    if (c >= 'a' && c <= 'z') c += 'A' - 'a';
    if (c == '|') c = ' ';
  }
  return name;
}

bool is_raftkv_command(const NamedCommand& command) {
  return command.full_name().starts_with("raft.");
}

// Redis documents the syntax of its own commands, so only RaftKV's public ones show arguments.
std::string syntax(const NamedCommand& command) {
  std::string text = upper_name(command);
  const bool internal = (command.parent ? command.parent : command.spec)->internal;
  if (is_raftkv_command(command) && !internal) append_arguments(text, command.spec->arguments);
  return escape_table_cell(text);
}

// Only data commands declare a cluster version. A container and its other subcommands are as old as
// its oldest data subcommand.
uint32_t first_cluster_version(const NamedCommand& command) {
  uint32_t oldest = UINT32_MAX;
  for (const CommandSpec& one : (command.parent ? command.parent : command.spec)->subcommands) {
    if (one.is_data()) oldest = std::min(oldest, one.cluster_version);
  }
  return std::max(command.spec->cluster_version, oldest == UINT32_MAX ? 1 : oldest);
}

std::string since(const NamedCommand& command) {
  const CommandSpec& spec = *command.spec;
  const bool ours = is_raftkv_command(command);
  const uint32_t first = first_cluster_version(command);
  if (first == 1) return ours ? "RaftKV 1.0" : spec.since;
  const std::string version = fmt::format("[cluster version](../operating/upgrades.md) {}", first);
  return ours ? version : fmt::format("{}, {}", spec.since, version);
}

std::string command_table_row(const NamedCommand& command) {
  const CommandSpec& spec = *command.spec;
  return fmt::format("| `{}` | {} | {} | {} | {} | {} | {} |\n", syntax(command), spec.arity,
                     escape_table_cell(fmt::format("{}", fmt::join(flag_names(spec), " "))),
                     escape_table_cell(spec.summary), escape_table_cell(spec.complexity),
                     since(command), escape_table_cell(spec.remark));
}

std::string chapter_markdown(std::string_view title, std::string_view introduction,
                             const std::vector<NamedCommand>& commands) {
  std::string text = fmt::format("\n## {}\n\n{}", title, introduction);
  text += "| Command | Arity | Flags | Summary | Complexity | Since | Remarks |\n";
  text += "|---|---|---|---|---|---|---|\n";
  for (const NamedCommand& command : commands) text += command_table_row(command);
  return text;
}

std::string family_markdown(std::string_view family, const std::vector<NamedCommand>& commands) {
  return chapter_markdown(title_of(family), family == "raft" ? kRaftIntroduction : "", commands);
}

}  // namespace

std::string commands_markdown(const CommandTable& table) {
  std::map<std::string_view, std::vector<NamedCommand>> families;
  std::vector<NamedCommand> internal;
  for (const CommandSpec* spec : table.all()) {
    std::vector<NamedCommand>& chapter = spec->internal ? internal : families[spec->group];
    chapter.push_back({nullptr, spec});
    for (const CommandSpec& subcommand : spec->subcommands) chapter.push_back({spec, &subcommand});
  }
  std::string text(kPreface);
  for (const std::string_view name : kFamilies) {
    const auto found = families.find(name);
    if (found == families.end()) continue;
    text += family_markdown(name, found->second);
    families.erase(found);
  }
  for (const auto& [name, commands] : families) text += family_markdown(name, commands);
  return text + chapter_markdown("Internal commands", kInternalIntroduction, internal);
}

}  // namespace raftkv::server
