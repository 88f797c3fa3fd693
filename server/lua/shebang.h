// Reads the optional first line of a script, which sets flags: "#!lua flags=no-writes,allow-stale".
#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::lua {

struct Shebang {
  // The length of the first line without its newline, so that the rest keeps its line numbers; 0:
  // the script has no shebang.
  size_t bytes = 0;
  bool no_writes = false;
  bool allow_oom = true;  // without a first line, each write of the script is checked instead
  bool no_cluster = false;
  bool allow_cross_slot_keys = false;
};

// Parses the script's "#!lua" line, if it has one. The error is the reply for the client.
Result<Shebang> read_shebang(std::string_view source);

}  // namespace raftkv::lua
