// COMMAND and its subcommands, which describe the command table to clients.

#include <algorithm>
#include <optional>
#include <vector>

#include "base/pattern/glob.h"
#include "server/command/core/describe.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/core/modules.h"
#include "server/command/core/secrets.h"

namespace raftkv::server {
namespace {

const CommandTable& table() {
  return CommandTable::instance();
}

// The most names in one COMMAND INFO or DOCS. Without a limit, a request of some megabytes could
// repeat a name so often that the reply takes gigabytes.
constexpr size_t kNamesMax = 10'000;
constexpr char kTooManyNames[] = "ERR too many command names; specify at most 10000 per call";

void reply_all_infos(LocalContext& context) {
  context.reply.array(table().all().size());
  for (const CommandSpec* spec : table().all()) reply_info(context.reply, {nullptr, spec});
}

void command_count(LocalContext& context) {
  context.reply.integer(static_cast<int64_t>(table().all().size()));
}

void command_info(LocalContext& context) {
  const Args names = context.args.subspan(std::min<size_t>(2, context.args.size()));
  if (names.empty()) return reply_all_infos(context);
  if (names.size() > kNamesMax) return context.reply.error(kTooManyNames);
  context.reply.array(names.size());
  for (const std::string_view name : names) {
    const NamedCommand command = find_by_full_name(table(), name);
    if (command.spec) {
      reply_info(context.reply, command);
    } else {
      context.reply.null();
    }
  }
}

// COMMAND DOCS. It leaves out unknown names, whereas COMMAND INFO replies with null for them.
void command_docs(LocalContext& context) {
  if (context.args.size() - 2 > kNamesMax) return context.reply.error(kTooManyNames);
  std::vector<NamedCommand> commands;
  for (const std::string_view name : context.args.subspan(2)) {
    const NamedCommand command = find_by_full_name(table(), name);
    if (command.spec) commands.push_back(command);
  }
  if (context.args.size() == 2) {
    for (const CommandSpec* spec : table().all()) commands.push_back({nullptr, spec});
  }
  context.reply.map(commands.size());
  for (const NamedCommand& command : commands) reply_docs(context.reply, command);
}

// --- keys of a command ----------------------------------------------------------------------

// The command whose keys the client asks for. If it wraps another command (RAFT.ONCE), returns
// that one, and sets `args` to its arguments. Null after an error reply.
const CommandSpec* keyed_command_or_reply(LocalContext& context, Args& args) {
  const CommandSpec* spec = table().resolve(args);
  if (spec) {
    const WrappedCommand call = unwrap(*spec, args);
    spec = call.spec;
    args = call.args;
  }
  if (!spec) {
    context.reply.error("ERR Invalid command specified");
  } else if (spec->keys.empty()) {
    context.reply.error("ERR The command has no key arguments");
  } else if (!arity_fits(*spec, args.size())) {
    context.reply.error("ERR Invalid number of arguments specified for command");
  } else {
    return spec;
  }
  return nullptr;
}

struct KeyArgument {
  std::string_view key;
  uint32_t access;
};

// The keys of the call that the client asks about. Empty after an error reply.
std::optional<std::vector<KeyArgument>> keys_or_reply(LocalContext& context) {
  Args args = context.args.subspan(2);
  const CommandSpec* spec = keyed_command_or_reply(context, args);
  if (!spec) return std::nullopt;
  std::vector<KeyArgument> keys;
  for_each_key_index(*spec, args, [&](size_t index, uint32_t access) {
    keys.push_back({args[index], key_access_for_call(*spec, access, args.subspan(index))});
  });
  if (keys.empty() && !(spec->flags & kNoMandatoryKeys)) {
    context.reply.error("ERR Invalid arguments specified for command");
    return std::nullopt;
  }
  return keys;
}

void command_getkeys(LocalContext& context) {
  const auto keys = keys_or_reply(context);
  if (!keys) return;
  context.reply.array(keys->size());
  for (const KeyArgument& one : *keys) context.reply.bulk(one.key);
}

void command_getkeysandflags(LocalContext& context) {
  const auto keys = keys_or_reply(context);
  if (!keys) return;
  context.reply.array(keys->size());
  for (const KeyArgument& one : *keys) {
    context.reply.array(2);
    context.reply.bulk(one.key);
    const std::vector<std::string_view> names = key_access_names(one.access);
    context.reply.set(names.size());
    for (const std::string_view name : names) context.reply.simple(name);
  }
}

// --- COMMAND LIST ---------------------------------------------------------------------------

enum class ListFilter : uint8_t { kNone, kModule, kCategory, kPattern };

bool passes_list_filter(const NamedCommand& command, ListFilter filter, std::string_view value,
                        const Glob& pattern) {
  switch (filter) {
    case ListFilter::kNone:
      return true;
    case ListFilter::kModule:
      return module_of(*command.spec) && same_word(module_of(*command.spec)->name, value);
    case ListFilter::kCategory:
      return std::ranges::any_of(category_names(*command.spec), [&](std::string_view name) {
        return same_word(name.substr(1), value);
      });
    case ListFilter::kPattern:
      return pattern.matches(command.full_name());
  }
  return false;
}

void command_list(LocalContext& context) {
  const Args args = context.args;
  ListFilter filter = ListFilter::kNone;
  std::string_view value;
  if (args.size() == 5 && same_word(args[2], "FILTERBY")) {
    if (same_word(args[3], "MODULE")) filter = ListFilter::kModule;
    if (same_word(args[3], "ACLCAT")) filter = ListFilter::kCategory;
    if (same_word(args[3], "PATTERN")) filter = ListFilter::kPattern;
    value = args[4];
  }
  if (args.size() > 2 && filter == ListFilter::kNone) return context.reply.error(kSyntaxError);
  const auto pattern = Glob::compile(filter == ListFilter::kPattern ? value : "", Case::kIgnored);
  if (!pattern) return context.reply.error(pattern.error().text);
  std::vector<std::string> names;
  const auto consider = [&](const NamedCommand& command) {
    if (passes_list_filter(command, filter, value, *pattern)) names.push_back(command.full_name());
  };
  for (const CommandSpec* spec : table().all()) {
    consider({nullptr, spec});
    for (const CommandSpec& subcommand : spec->subcommands) consider({spec, &subcommand});
  }
  context.reply.array(names.size());
  for (const std::string& name : names) context.reply.bulk(name);
}

// --- declarations ---------------------------------------------------------------------------

constexpr CommandFlags kCommandFlags = kLoading | kStale | kConnectionCategory;

constexpr ArgDoc kNamesArgument[] = {arg::string("command-name").optional().multiple()};
constexpr ArgDoc kCallArguments[] = {arg::string("command"),
                                     arg::string("arg").optional().multiple()};
constexpr ArgDoc kListFilters[] = {arg::string("module-name", "MODULE"),
                                   arg::string("category", "ACLCAT"),
                                   arg::pattern("pattern", "PATTERN")};
constexpr ArgDoc kCommandListArguments[] = {
    arg::one_of("filterby", kListFilters, "FILTERBY").optional()};

constexpr CommandSpec subcommand(const char* name, int arity, LocalHandler handler,
                                 const char* summary, const char* since, const char* complexity,
                                 std::span<const ArgDoc> arguments = {}, const char* tips = "") {
  return {.name = name,
          .arity = arity,
          .flags = kCommandFlags,
          .keys = {},
          .local = handler,
          .group = "server",
          .summary = summary,
          .since = since,
          .complexity = complexity,
          .arguments = arguments,
          .tips = tips};
}

constexpr CommandSpec with_quoted_call_secrets(CommandSpec spec) {
  spec.secret = is_secret_of_quoted_call<2>;
  return spec;
}

constexpr char kUnorderedOutputTip[] = "nondeterministic_output_order";

constexpr CommandSpec kCommandSubcommands[] = {
    subcommand("count", 2, command_count, "Returns the number of commands.", "2.8.13", "O(1)"),
    subcommand("docs", -2, command_docs,
               "Returns the documentation for the specified commands, or for all commands.",
               "7.0.0", "O(N), where N is the number of commands", kNamesArgument,
               kUnorderedOutputTip),
    with_quoted_call_secrets(subcommand(
        "getkeys", -3, command_getkeys, "Extracts the key names from a command and its arguments.",
        "2.8.13", "O(N), where N is the number of arguments", kCallArguments)),
    with_quoted_call_secrets(
        subcommand("getkeysandflags", -3, command_getkeysandflags,
                   "Extracts the key names and their access flags from a command "
                   "and its arguments.",
                   "7.0.0", "O(N), where N is the number of arguments", kCallArguments)),
    subcommand("help", 2, reply_help, "Lists the subcommands.", "5.0.0", "O(1)"),
    subcommand("info", -2, command_info,
               "Returns details of the specified commands, or of all commands.", "2.8.13",
               "O(N), where N is the number of commands", kNamesArgument, kUnorderedOutputTip),
    subcommand("list", -2, command_list, "Lists command names, optionally filtered.", "7.0.0",
               "O(N), where N is the number of commands", kCommandListArguments,
               kUnorderedOutputTip),
};

}  // namespace

std::span<const CommandSpec> command_commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "command",
       .arity = -1,
       .flags = kCommandFlags,
       .keys = {},
       .local = command_info,
       .group = "server",
       .summary = "Returns details of all commands.",
       .since = "2.8.13",
       .complexity = "O(N), where N is the number of commands",
       .subcommands = kCommandSubcommands,
       .tips = kUnorderedOutputTip},
  };
  return kCommands;
}

}  // namespace raftkv::server
