// raftkv-cli: `raftkv-cli <command> --flag value ...`. Each command lives in a cmd_*.cc file.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "client/address.h"
#include "client/cli/flags.h"
#include "client/cli/tls_flags.h"
#include "client/cluster_client.h"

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

// Runs a command to its end and returns the exit code. `args`: without the program's name.
int run_cli(std::span<const std::string> args, const Console& console);

// The flags every command has.
struct CommonFlags {
  std::string nodes;  // empty: the environment variable RAFTKV_NODES, else local_node.h
  std::string user;
  std::string password_file;
  TlsFlags tls{""};
  int64_t timeout_ms = 5000;
  bool json = false;
  int64_t shard = 0;         // 0: not given. See CliCommand::takes_shard()
  bool names_nodes = false;  // the nodes are not a default

  CommonFlags();
  void declare(Flags& flags);
};

// One command: declares its flags, then runs with their values.
class CliCommand {
 public:
  virtual ~CliCommand() = default;
  CliCommand() = default;
  CliCommand(const CliCommand&) = delete;
  CliCommand& operator=(const CliCommand&) = delete;

  virtual void declare(Flags& flags) = 0;
  // True if it has the flag --shard (status/deployment.h).
  virtual bool takes_shard() const { return false; }
  virtual int run(const Console& console, const std::vector<Address>& nodes,
                  const CommonFlags& common) = 0;
};

}  // namespace raftkv::client
