// BGSAVE, SAVE, LASTSAVE: a node's own snapshots, and its dump if it has replaced Redis.

#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/info/info.h"

namespace raftkv::server {
namespace {

// SCHEDULE has no effect. In Redis it waits for the end of a rewrite of the append only file, and
// the log here is never rewritten.
void bgsave(LocalContext& context) {
  const Args options = context.args.subspan(1);
  if (options.size() > 1 || (!options.empty() && !same_word(options[0], "schedule"))) {
    return context.reply.error(kSyntaxError);
  }
  Persistence& persistence = context.host.persistence;
  RedisDump* const dump = persistence.dump();
  const SnapshotStatus status = persistence.snapshot_status();
  if (dump != nullptr ? dump->has_requests() : status.in_progress || status.requested) {
    return context.reply.error("ERR Background save already in progress");
  }
  if (dump != nullptr) {
    dump->request();  // takes the snapshot only if the disk budget allows it
  } else if (!persistence.request_snapshot()) {
    return context.reply.error("ERR this node has nothing to save yet");
  }
  context.reply.simple("Background saving started");
}

void lastsave(LocalContext& context) {
  context.reply.integer(static_cast<int64_t>(last_save_s(context.host)));
}

constexpr ArgDoc kBgsaveArguments[] = {arg::token("schedule", "SCHEDULE").optional()};

}  // namespace

std::span<const CommandSpec> save_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "bgsave",
       .arity = -1,
       .flags = kAdmin | kNoScript | kNoAsyncLoading,
       .keys = {},
       .local = bgsave,
       .group = "server",
       .summary = "Takes a snapshot of the node's dataset in the background.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the number of keys. Does not block other clients.",
       .arguments = kBgsaveArguments,
       .remark = "Runs on the node that receives the command, whether or not it is the leader. "
                 "`SCHEDULE` has no effect. If nothing has changed since the latest snapshot, "
                 "no new snapshot is written, but the save is reported as successful. "
                 "A node that has replaced Redis also writes `dbfilename`."},
      {.name = "save",
       .arity = 1,
       .flags = kAdmin | kNoScript | kNoAsyncLoading | kNoMulti,
       .keys = {},
       .session = SessionOperation::kSave,
       .group = "server",
       .summary = "Takes a snapshot of the node's dataset and waits until it is on disk.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the number of keys. Does not block other clients.",
       .remark = "Runs on the node that receives the command, whether or not it is the leader. "
                 "Blocks only the calling connection. Returns `OK` once the "
                 "snapshot is safely on disk, or an error if it could not be saved. "
                 "The snapshot includes all writes that the node applied before the call. "
                 "A node that has replaced Redis also writes `dbfilename`."},
      {.name = "lastsave",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kAdmin,
       .keys = {},
       .local = lastsave,
       .group = "server",
       .summary = "Returns the Unix time, in seconds, at which the latest snapshot completed.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .remark = "Returns the node's start time if no snapshot has been taken since startup, "
                 "as in Redis. On a node that has replaced Redis, it describes `dbfilename`.",
       .tips = "nondeterministic_output"},
  };
  return kCommands;
}

}  // namespace raftkv::server
