#include "server/command/inspection/introspection_command.h"

#include "server/command/core/doc_args.h"
#include "server/command/core/local_text.h"
#include "server/command/core/modules.h"

namespace raftkv::server {
namespace {

void list_modules(LocalContext& context) {
  reply_modules(context.reply);
}

void load_module(LocalContext& context) {
  context.reply.error(
      "ERR modules cannot be loaded or unloaded; the modules shown by MODULE LIST are built in");
}

constexpr ArgDoc kLoadArguments[] = {arg::string("path"), arg::string("arg").optional().multiple()};
constexpr ArgDoc kConfigPair[] = {arg::string("name"), arg::string("value")};
constexpr ArgDoc kOneArgument[] = {arg::string("arg")};
constexpr ArgDoc kLoadexArguments[] = {
    arg::string("path"),
    arg::block("configs", kConfigPair, "CONFIG").optional().multiple().multiple_token(),
    arg::block("args", kOneArgument, "ARGS").optional().multiple()};
constexpr ArgDoc kUnloadArguments[] = {arg::string("name")};

CommandSpec unsupported_module_spec(const char* name, int arity, const char* since,
                                    std::span<const ArgDoc> arguments) {
  return {.name = name,
          .arity = arity,
          .flags = kAdmin | kNoScript | kNoAsyncLoading,
          .keys = {},
          .local = load_module,
          .group = "server",
          .summary = "Not supported. In Redis, loads or unloads a module.",
          .since = since,
          .complexity = "O(1)",
          .arguments = arguments,
          .remark = "Always returns an error."};
}

}  // namespace

std::span<const CommandSpec> module_subcommands() {
  static const CommandSpec kSubcommands[] = {
      {.name = "list",
       .arity = 2,
       .flags = kAdmin | kNoScript,
       .keys = {},
       .local = list_modules,
       .group = "server",
       .summary = "Lists the loaded modules.",
       .since = "4.0.0",
       .complexity = "O(1)",
       .remark = "All modules are built in, so they have no path.",
       .tips = "nondeterministic_output_order"},
      unsupported_module_spec("load", -3, "4.0.0", kLoadArguments),
      unsupported_module_spec("loadex", -3, "7.0.0", kLoadexArguments),
      unsupported_module_spec("unload", 3, "4.0.0", kUnloadArguments),
      help_subcommand("server", "5.0.0"),
  };
  return kSubcommands;
}

}  // namespace raftkv::server
