#include "server/replica/execute/library_loader.h"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "server/command/core/local_text.h"
#include "server/command/core/subcommand_text.h"
#include "server/replica/state/library_commands.h"
#include "storage/snapshot/rdb/rdb_libraries.h"

namespace raftkv::server {

namespace {

using LoadError = std::unexpected<Error>;

LoadError function_exists_error(const lua::Function& function) {
  return LoadError(fmt::format("ERR Function {} already exists", function.name));
}

LoadError too_many_libraries_error() {
  return LoadError(fmt::format(
      "ERR at most {} function libraries can be loaded, with a total size of at most {} MB",
      LibrarySet::kCountMax, LibrarySet::kBytesMax >> 20));
}

enum class Policy : uint8_t { kAppend, kReplace, kFlush };

std::optional<Policy> read_policy(Args args) {
  if (args.size() == 3 || same_word(args[3], "append")) return Policy::kAppend;
  if (same_word(args[3], "replace")) return Policy::kReplace;
  if (same_word(args[3], "flush")) return Policy::kFlush;
  return std::nullopt;
}

}  // namespace

// Here and below, the checks have the same order as in Redis.
Result<LibraryRef> LibraryLoader::run(const LibrarySet& now, std::string_view code, bool replace) {
  auto head = lua::read_library_head(code);
  if (!head) return LoadError(head.error());
  if (!replace && now.find(head->name) != nullptr) {
    return LoadError(fmt::format("ERR Library '{}' already exists", head->name));
  }
  auto functions = interpreter_.load(lua::sha1_hex(code), code.substr(head->bytes), caller_);
  if (!functions) return LoadError(functions.error());
  LibraryRef library = make_library(std::move(*head), code, std::move(*functions));
  if (const lua::Function* taken = now.first_name_conflict(*library))
    return function_exists_error(*taken);
  if (!now.has_room_for(*library)) return too_many_libraries_error();
  return library;
}

Result<std::vector<LibraryLoader::Command>> LibraryLoader::load(const LibrarySet& now, Args args) {
  const Args options = args.subspan(2, args.size() - 3);
  for (const std::string_view option : options) {
    if (!same_word(option, "replace")) {
      return LoadError("ERR Unknown option given: " + std::string(option));
    }
  }
  const auto library = run(now, args.back(), !options.empty());
  if (!library) return LoadError(library.error());
  return std::vector<Command>{load_command_for(**library)};
}

Result<LibrarySet> LibraryLoader::run_all(const std::vector<std::string>& codes) {
  LibrarySet libraries;
  constexpr uint64_t kLoadsMax = 4;  // times the limit of one library
  const uint64_t run_us_max = kLoadsMax * interpreter_.limits().load_us;
  const uint64_t busy_before = interpreter_.busy_ns();
  for (const std::string& code : codes) {
    // Each library has a time limit of its own, but together they are one command.
    if (interpreter_.busy_ns() - busy_before > run_us_max * 1000) {
      return LoadError(
          fmt::format("ERR loading the libraries took more than {} ms; restore fewer at a time",
                      run_us_max / 1000));
    }
    const auto library = run(libraries, code, false);
    if (!library) return LoadError(library.error());
    libraries.put(*library);
  }
  return libraries;
}

Result<std::vector<LibraryLoader::Command>> LibraryLoader::restore(const LibrarySet& now,
                                                                   Args args) {
  if (args.size() > 4) return LoadError(unknown_arguments(args));
  const std::optional<Policy> policy = read_policy(args);
  if (!policy) {
    return LoadError(
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  const auto codes =
      storage::restore_libraries(args[2], LibrarySet::kCountMax, LibrarySet::kBytesMax);
  if (!codes) return LoadError(codes.error());
  const auto restored = run_all(*codes);
  if (!restored) return LoadError(restored.error());

  std::vector<Command> commands;
  LibrarySet libraries;
  if (*policy == Policy::kFlush) {
    commands.push_back({"FUNCTION", "FLUSH"});
  } else {
    libraries = now;
  }
  for (const auto& [name, library] : restored->all()) {
    if (!libraries.remove(name)) continue;
    if (*policy == Policy::kAppend) {
      return LoadError(fmt::format("ERR Library {} already exists", name));
    }
    commands.push_back({"FUNCTION", "DELETE", name});
  }
  for (const auto& [name, library] : restored->all()) {
    if (const lua::Function* taken = libraries.first_name_conflict(*library))
      return function_exists_error(*taken);
    if (!libraries.has_room_for(*library)) return too_many_libraries_error();
    libraries.put(library);
    commands.push_back(load_command_for(*library));
  }
  return commands;
}

}  // namespace raftkv::server
