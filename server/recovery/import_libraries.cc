#include "server/recovery/import_libraries.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <vector>

#include "server/lua/library.h"
#include "server/replica/execute/library_loader.h"
#include "server/replica/state/library_commands.h"

namespace raftkv::server {

std::string ImportedLibraries::add(std::string_view code) {
  const std::string_view call[] = {"FUNCTION", "LOAD", code};
  const std::string error = change(Scripting::kLoadLibrary, call);
  if (error.empty()) return {};
  const auto head = lua::read_library_head(code);
  return fmt::format(
      "could not load {}: {} (to skip this library, load the file with 'raftkv-cli import "
      "--skip_unsupported')",
      head ? fmt::format("library '{}'", head->name) : "a library", error);
}

std::string ImportedLibraries::change(Scripting what, Args args) {
  LibraryLoader loader(interpreter_, *this);
  Result<std::vector<LibraryLoader::Command>> commands(
      std::in_place, 1, LibraryLoader::Command(args.begin(), args.end()));
  if (what == Scripting::kLoadLibrary) commands = loader.load(libraries_, args);
  if (what == Scripting::kRestoreLibraries) commands = loader.restore(libraries_, args);
  if (!commands) return commands.error().text;
  for (const auto& command : *commands) {
    const std::vector<std::string_view> words(command.begin(), command.end());
    resp::ReplyBuffer unread;
    resp::ReplyWriter reply(unread);
    change_libraries(libraries_, CommandTable::instance().resolve(words)->scripting, words, reply);
  }
  return {};
}

void ImportedLibraries::call(std::span<const std::string_view>, resp::ReplyWriter& reply) {
  reply.error("ERR commands cannot be called while a library is being imported");
}

void ImportedLibraries::log(int, std::string_view text) {
  LOG(INFO) << "function library: " << text;
}

}  // namespace raftkv::server
