// The function libraries in an RDB file that a stock Redis has written. The file has only their
// code, and that must run to show which functions they have.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "server/command/core/command.h"
#include "server/lua/interpreter.h"
#include "server/replica/state/library_set.h"

namespace raftkv::server {

class ImportedLibraries final : private lua::ScriptHost {
 public:
  // Adds the library. Returns the error, or an empty text.
  std::string add(std::string_view code);
  // Executes FUNCTION LOAD, RESTORE, DELETE or FLUSH. Returns the error, or an empty text.
  std::string change(Scripting what, Args args);
  const LibrarySet& all() const { return libraries_; }

 private:
  // lua::ScriptHost. A library can't call commands while it is being loaded.
  void call(std::span<const std::string_view> args, resp::ReplyWriter& reply) override;
  bool knows(std::span<const std::string_view>) override { return false; }
  void log(int level, std::string_view text) override;

  lua::Interpreter interpreter_{{}};
  LibrarySet libraries_;
};

}  // namespace raftkv::server
