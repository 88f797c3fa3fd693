// SYNC, PSYNC and REPLCONF, with which a stock Redis or Valkey follows the cluster
// (docs/operating/moving-back.md).

#include <fmt/format.h>

#include "base/parse_number.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

// Records one REPLCONF option in `replica`, and returns the error, if any. The options reveal the
// kind of server: only Valkey sends "version", and only Redis 8 "capa rdb-channel-repl".
std::string apply_replconf_option(std::string_view option, std::string_view value,
                                  ReplicaHandshake& replica) {
  using Server = ReplicaHandshake::Server;
  if (same_word(option, "listening-port")) {
    if (!parse_number(value, replica.port)) return kNotAnInteger;
  } else if (same_word(option, "capa")) {
    if (same_word(value, "rdb-channel-repl")) replica.server = Server::kRedis8;
  } else if (same_word(option, "version")) {
    unsigned major = 0;
    if (!parse_number(value.substr(0, value.find('.')), major)) return "ERR Unrecognized version";
    replica.server = major >= 9 ? Server::kValkey9 : Server::kValkey8;
  } else if (same_word(option, "rdb-only")) {
    if (value != "0" && value != "1") return "ERR rdb-only must be 0 or 1";
    replica.rdb_only = value == "1";
  } else if (same_word(option, "rdb-filter-only")) {
    if (!value.empty() && !same_word(value, "functions")) {
      return fmt::format("ERR Unsupported rdb-filter-only option: {:.128}", value);
    }
    replica.keys = false;
    replica.functions = !value.empty();
  } else if (!same_word(option, "ip-address")) {
    return fmt::format("ERR Unrecognized REPLCONF option: {:.128}", option);
  }
  return "";
}

void replconf(LocalContext& context) {
  const Args args = context.args;
  if (args.size() % 2 == 0) return context.reply.error(kSyntaxError);
  for (size_t i = 1; i < args.size(); i += 2) {
    const std::string error = apply_replconf_option(args[i], args[i + 1], context.client.replica);
    if (!error.empty()) return context.reply.error(error);
  }
  context.reply.ok();
}

constexpr ArgDoc kPsyncArguments[] = {arg::string("replicationid"), arg::integer("offset")};
constexpr CommandFlags kSyncFlags = kAdmin | kNoScript | kNoAsyncLoading | kNoMulti | kLeaderOnly;

}  // namespace

std::span<const CommandSpec> replication_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "sync",
       .arity = 1,
       .flags = kSyncFlags,
       .keys = {},
       .session = SessionOperation::kSync,
       .group = "server",
       .summary = "Sends the dataset as an RDB file, then streams all subsequent writes.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the number of keys. Runs in the background.",
       .remark = "Must be sent to the leader. Only committed writes are streamed.",
       .audited = true},
      {.name = "psync",
       .arity = -3,
       .flags = kSyncFlags,
       .keys = {},
       .session = SessionOperation::kSync,
       .group = "server",
       .summary = "Resumes replication from an offset, or falls back to a full sync.",
       .since = "2.8.0",
       .complexity = "O(N), where N is the number of keys. Runs in the background.",
       .arguments = kPsyncArguments,
       .remark = "Same as `SYNC`. Offsets are valid only until the leader changes.",
       .audited = true},
      {.name = "replconf",
       .arity = -1,
       .flags = kAdmin | kNoScript | kLoading | kStale | kAllowBusy,
       .keys = {},
       .local = replconf,
       .group = "server",
       .summary = "Announces a replica's capabilities before SYNC or PSYNC.",
       .since = "3.0.0",
       .complexity = "O(1)"},
  };
  return kCommands;
}

}  // namespace raftkv::server
