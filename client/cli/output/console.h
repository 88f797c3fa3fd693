// Where raftkv-cli prints, and its exit codes.
#pragma once

#include <functional>
#include <string_view>

namespace raftkv::client {

// Scripts may rely on these values. cli_main.cc adds EX_IOERR: the output can't be written.
enum ExitCode : int {
  kExitOk = 0,
  kExitFailed = 1,   // nothing was changed; also: no such key, cluster not healthy
  kExitUsage = 2,    // the command line is wrong; nothing was sent
  kExitUnknown = 3,  // a write may or may not have happened
};

// Results go to `out`, everything else to `err`.
struct Console {
  std::function<void(std::string_view)> out;
  std::function<void(std::string_view)> err;
  bool err_is_terminal = false;
  bool out_is_terminal = false;  // and can move its cursor
};

}  // namespace raftkv::client
