#include "server/replica/state/library_commands.h"

#include <bit>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/pattern/glob.h"
#include "server/command/core/local_text.h"
#include "server/command/core/subcommand_text.h"
#include "server/command/scripting/function_commands.h"
#include "server/replica/state/library_codec.h"
#include "storage/snapshot/rdb/rdb_libraries.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::server {

namespace {

void load(auto& libraries, Args args, resp::ReplyWriter& reply) {
  auto head = lua::read_library_head(args[3]);
  std::optional<lua::Functions> functions;
  if (args.size() == 5) {
    std::string_view bytes = args[4];
    functions = decode_functions(bytes);
  }
  RAFTKV_CHECK(head && functions,
               "the log holds a library in a form that this version does not know; upgrade this "
               "node");
  const LibraryRef library = make_library(std::move(*head), args[3], std::move(*functions));
  libraries.put(library);
  reply.bulk(library->name);
}

void flush(auto& libraries, Args args, resp::ReplyWriter& reply) {
  if (args.size() > 3) return reply.error(unknown_arguments(args));
  if (args.size() == 3 && !same_word(args[2], "sync") && !same_word(args[2], "async")) {
    return reply.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  }
  libraries.clear();
  reply.ok();
}

void apply_library_change(auto& libraries, Scripting what, Args args, resp::ReplyWriter& reply) {
  if (what == Scripting::kLoadLibrary) return load(libraries, args, reply);
  if (what == Scripting::kFlushLibraries) return flush(libraries, args, reply);
  if (!libraries.remove(args[2])) return reply.error("ERR Library not found");
  reply.ok();
}

struct ListOptions {
  std::optional<std::string_view> pattern;
  bool with_code = false;
};

// Parses the options of FUNCTION LIST. If they are invalid, replies an error and returns nothing.
std::optional<ListOptions> read_list_options(Args args, resp::ReplyWriter& reply) {
  ListOptions options;
  for (size_t i = 2; i < args.size(); ++i) {
    if (!options.with_code && same_word(args[i], "withcode")) {
      options.with_code = true;
    } else if (!options.pattern && same_word(args[i], "libraryname")) {
      if (++i == args.size()) {
        reply.error("ERR library name argument was not given");
        return std::nullopt;
      }
      options.pattern = args[i];
    } else {
      reply.error("ERR Unknown argument " + std::string(args[i]));
      return std::nullopt;
    }
  }
  return options;
}

void reply_function_info(const lua::Function& function, resp::ReplyWriter& reply) {
  reply.map(3);
  reply.bulk("name");
  reply.bulk(function.name);
  reply.bulk("description");
  function.description ? reply.bulk(*function.description) : reply.null();
  reply.bulk("flags");
  reply.set(static_cast<size_t>(std::popcount(function.flags)));
  for (size_t i = 0; i < lua::kFunctionFlags.size(); ++i) {
    if (function.flags >> i & 1) reply.simple(lua::kFunctionFlags[i]);
  }
}

void list(const LibrarySet& libraries, Args args, resp::ReplyWriter& reply) {
  const auto options = read_list_options(args, reply);
  if (!options) return;
  const auto pattern = Glob::compile(options->pattern.value_or("*"), Case::kIgnored);
  if (!pattern) return reply.error(pattern.error().text);
  std::vector<LibraryRef> matching;
  for (const auto& [name, library] : libraries.all()) {
    if (pattern->matches(name)) matching.push_back(library);
  }
  reply.array(matching.size());
  for (const LibraryRef& library : matching) {
    reply.map(options->with_code ? 4 : 3);
    reply.bulk("library_name");
    reply.bulk(library->name);
    reply.bulk("engine");
    reply.bulk("LUA");
    reply.bulk("functions");
    reply.array(library->functions.size());
    for (const auto& [key, function] : library->functions) reply_function_info(function, reply);
    if (!options->with_code) continue;
    reply.bulk("library_code");
    reply.bulk(library->code);
  }
}

void dump(const LibrarySet& libraries, resp::ReplyWriter& reply) {
  std::string payload;
  for (const auto& [name, library] : libraries.all()) {
    storage::append_library(payload, library->code);
  }
  storage::append_footer(payload);
  reply.bulk(payload);
}

}  // namespace

std::vector<std::string> load_command_for(const Library& library) {
  return {"FUNCTION", "LOAD", "REPLACE", library.code, encode_functions(library.functions)};
}

void change_libraries(LibrarySet& libraries, Scripting what, Args args, resp::ReplyWriter& reply) {
  apply_library_change(libraries, what, args, reply);
}

void change_libraries(LibraryTable& libraries, Scripting what, Args args,
                      resp::ReplyWriter& reply) {
  apply_library_change(libraries, what, args, reply);
}

void reply_library_info(const LibrarySet& libraries, Scripting what, Args args,
                        resp::ReplyWriter& reply) {
  if (what == Scripting::kListLibraries) return list(libraries, args, reply);
  if (what == Scripting::kDumpLibraries) return dump(libraries, reply);
  reply_function_stats(
      {.libraries = libraries.all().size(), .functions = libraries.functions_count()}, nullptr, 0,
      reply);
}

}  // namespace raftkv::server
