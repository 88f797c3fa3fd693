// Reads the optional first line of a script, which sets flags: "#!lua flags=no-writes,allow-stale".
#pragma once

#include <expected>
#include <string>
#include <string_view>

namespace raftkv::lua {

struct Shebang {
  // Of the first line, without its line end; 0: the script has none. Code without these bytes has
  // the same line numbers.
  size_t bytes = 0;
  bool no_writes = false;
  bool allow_oom = true;  // without a first line, each write of the script is checked instead
};

// The error is the one that a client gets.
std::expected<Shebang, std::string> read_shebang(std::string_view source);

}  // namespace raftkv::lua
