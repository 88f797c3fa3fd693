// What the commands of raftkv-cli share: their interface, the common flags, and error output.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "client/admin/cluster_probe.h"
#include "client/cli/flags/flags.h"
#include "client/cli/flags/tls_flags.h"
#include "client/cli/output/console.h"
#include "client/cluster_client.h"

namespace raftkv::client {

// The flags every command has.
struct CommonFlags {
  std::string nodes;  // empty: the environment variable RAFTKV_NODES, else local_node.h
  std::string user;
  std::string password_file;
  TlsFlags tls{""};
  int64_t timeout_ms = 0;  // the default is CliCommand::default_timeout()
  bool json = false;
  int64_t shard = 0;         // 0: not given. See CliCommand::takes_shard()
  bool names_nodes = false;  // the nodes are not a default
  std::string_view command;  // its name, for messages

  CommonFlags();
  std::chrono::milliseconds timeout() const { return std::chrono::milliseconds(timeout_ms); }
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
  // True if it has the flag --shard.
  virtual bool takes_shard() const { return false; }
  // The default of --timeout_ms. Commands that report on every node use a shorter one, so that a
  // dead node hardly delays their output.
  virtual std::chrono::milliseconds default_timeout() const { return std::chrono::seconds(5); }
  virtual int run(const Console& console, const std::vector<Address>& nodes,
                  const CommonFlags& common) = 0;
};

struct CliCommandSpec {
  std::string_view name;  // one or two words
  std::string_view summary;
  std::string_view details;
  std::unique_ptr<CliCommand> (*make)();
};
using CliCommandSpecs = std::vector<CliCommandSpec>;

template <typename Type, auto... kArguments>
std::unique_ptr<CliCommand> make_command() {
  return std::make_unique<Type>(kArguments...);
}

// Prints `why` as text or JSON, and returns kExitFailed.
int report_error(const Console& console, const CommonFlags& common, const std::string& why);
// Prints an error in the command line, and returns kExitUsage.
int report_usage_error(const Console& console, const CommonFlags& common, std::string_view why);
// Prints an error of a ClusterClient as text or JSON, and returns the exit code. `unknown_advice`
// is appended if the outcome is unknown: "It is safe to run the command again".
int report_failure(const Console& console, const CommonFlags& common, const Error& error,
                   std::string_view unknown_advice);

// The nodes for a command that acts on one shard. Node ids repeat in each shard, so it fails unless
// --shard or the addresses leave no doubt.
Result<std::vector<Address>> find_one_shard(const std::vector<Address>& nodes,
                                            const CommonFlags& common,
                                            std::chrono::milliseconds timeout);

using ShardRun = std::function<int(const Console&, const ProbedShard&)>;
// Calls `run` for each shard in order, and returns the highest exit code. With several shards, each
// output gets the number of its shard, and JSON objects are collected in one.
int run_on_shards(const Console& console, bool json, const std::vector<ProbedShard>& shards,
                  const ShardRun& run);
// find_shards(), and then run_on_shards().
int run_on_each_shard(const Console& console, const std::vector<Address>& nodes,
                      const CommonFlags& common, const ShardRun& run);

}  // namespace raftkv::client
