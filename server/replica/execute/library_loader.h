// Prepares FUNCTION LOAD and RESTORE for the log. The leader runs the libraries, and writes their
// functions into the log. So no code runs when the entry is applied.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/command/core/command.h"
#include "server/lua/interpreter.h"
#include "server/replica/state/library_set.h"

namespace raftkv::server {

class LibraryLoader {
 public:
  LibraryLoader(lua::Interpreter& interpreter, lua::ScriptHost& caller)
      : interpreter_(interpreter), caller_(caller) {}

  // Return the commands to log that apply `args` to the libraries `now`, or the client's error.
  using Command = std::vector<std::string>;
  Result<std::vector<Command>> load(const LibrarySet& now, Args args);
  Result<std::vector<Command>> restore(const LibrarySet& now, Args args);

 private:
  Result<LibraryRef> run(const LibrarySet& now, std::string_view code, bool replace);
  Result<LibrarySet> run_all(const std::vector<std::string>& codes);

  lua::Interpreter& interpreter_;
  lua::ScriptHost& caller_;
};

}  // namespace raftkv::server
