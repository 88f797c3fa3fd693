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
  const auto commands = LibraryLoader(interpreter_, *this).load(libraries_, call);
  if (!commands) {
    const auto head = lua::read_library_head(code);
    return fmt::format(
        "could not load {}: {} (to skip this library, load the file with 'raftkv-cli import "
        "--skip_unsupported')",
        head ? fmt::format("library '{}'", head->name) : "a library", commands.error().text);
  }
  for (const auto& command : *commands) {
    const std::vector<std::string_view> words(command.begin(), command.end());
    resp::ReplyBuffer unread;
    resp::ReplyWriter reply(unread);
    change_libraries(libraries_, Scripting::kLoadLibrary, words, reply);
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
