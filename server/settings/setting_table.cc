#include "server/settings/setting_table.h"

#include <algorithm>
#include <vector>

#include "server/command/transaction/once_command.h"
#include "server/lua/interpreter.h"
#include "server/peer/peer_options.h"
#include "server/settings/setting_field.h"
#include "storage/data/databases.h"

namespace raftkv::server {
namespace {

using Kind = SettingSpec::Kind;
using Change = SettingSpec::Change;

constexpr uint64_t kYearS = 365 * 24 * 3600;

// The largest message that these settings allow must fit into a frame. An entry may exceed
// batch_bytes by one command of max_entry_bytes, and a message append_bytes by one entry.
constexpr uint64_t kEntryBytesMax = 512 * kMiB;
constexpr uint64_t kBatchBytesMax = 64 * kMiB;
constexpr uint64_t kAppendBytesMax = 64 * kMiB;
static_assert(kBatchBytesMax + kEntryBytesMax + kAppendBytesMax < kFrameBytesMax);

constexpr SettingSpec kSettingSpecs[] = {
    {.name = "node_id",
     .default_value = "1",
     .min = 1,
     .field = FIELD(node_id),
     .meaning = "This node's id in `--cluster`."},
    {.name = "cluster",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(unparsed.cluster),
     .meaning = "The nodes that found a new cluster, `id@client_host:port@peer_host:port,...`, "
                "the same on all of them. Empty: this node alone. Later it never changes the "
                "members, and only says where else to dial them."},
    {.name = "join",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(join),
     .meaning = "Starts empty and waits to be added to a running cluster (`raftkv-cli members "
                "add`); needs `--listen` and `--cluster_id`, and no `--cluster`."},
    {.name = "cluster_id",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "random",
     .field = FIELD(cluster_id),
     .meaning = "40 hexadecimal characters that name the cluster. It is stored at the first "
                "start; later, a data directory with another id is refused."},
    {.name = "cluster_secret_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(cluster_secret_file),
     .meaning = "A file with the secret of the cluster, at least 32 bytes, the same on every node. "
                "Without it a node accepts no other node. One secret per line: the "
                "node uses the first one and accepts all of them."},
    {.name = "data_dir",
     .kind = Kind::kText,
     .default_value = "raftkv-data",
     .unit = "path",
     .redis_name = "dir",
     .field = FIELD(data_dir),
     .meaning = "Directory for the log, metadata and snapshots; created if missing."},
    {.name = "import_rdb",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(import_rdb),
     .meaning = "An RDB file that a new cluster begins with, the same on all founders. It has no "
                "effect after that, nor on a node that joins."},
    {.name = "read_mode",
     .kind = Kind::kChoice,
     .default_value = "read_index",
     .choices = "read_index lease stale",
     .field = FIELD(replica.read_mode),
     .meaning = "How reads are kept linearizable. `read_index`: a quorum confirms the leader for "
                "each batch of reads. `lease`: no round trip while the leader's lease lasts; "
                "linearizable as long as clocks drift by less than 10 %. `stale`: any node replies "
                "at once, perhaps with old data."},
    {.name = "follower_reads",
     .kind = Kind::kChoice,
     .default_value = "linearizable",
     .choices = "off linearizable stale",
     .field = FIELD(replica.follower_reads),
     .meaning = "How a node that does not lead handles reads of clients that have sent `READONLY`. "
                "`linearizable`: it asks the leader how far the log is committed, and replies once "
                "it has applied that part. `stale`: it replies at once, perhaps with old data. "
                "`off`: it replies `MOVED`, as without `READONLY`."},
    {.name = "heartbeat_ms",
     .default_value = "50",
     .unit = "ms",
     .min = 1,
     .max = 10'000,
     .scale = 1000,
     .field = FIELD(replica.raft.heartbeat_us),
     .meaning = "Time between a leader's heartbeats."},
    {.name = "election_timeout_ms",
     .default_value = "400",
     .unit = "ms",
     .min = 3,
     .max = 60'000,
     .scale = 1000,
     .field = FIELD(replica.raft.election_timeout_us),
     .meaning = "A follower starts an election if the leader is silent for a random time between "
                "this value and twice this value. At least 3 heartbeats."},
    {.name = "leader_priority",
     .default_value = "50",
     .max = 100,
     .change = Change::kAtOnce,
     .field = FIELD(leader_priority),
     .meaning = "A leader transfers leadership to a healthy voter with a higher value: see "
                "[zones](../operating/zones.md)."},
    {.name = "disk_stall_ms",
     .default_value = "2000",
     .unit = "ms",
     .min = 100,
     .max = 600'000,
     .scale = 1000,
     .field = FIELD(replica.raft.disk_stall_us),
     .meaning = "A leader steps down if a write to its disk hangs for this time."},
    {.name = "main_thread_stall_ms",
     .default_value = "2000",
     .unit = "ms",
     .min = 100,
     .max = 86'400'000,
     .scale = 1000,
     .field = FIELD(replica.main_stall_us),
     .meaning = "A leader transfers leadership if the thread that runs commands is blocked for "
                "this time."},
    {.name = "main_thread_busy_ms",
     .default_value = "30000",
     .unit = "ms",
     .min = 100,
     .max = 86'400'000,
     .scale = 1000,
     .field = FIELD(replica.main_busy_us),
     .meaning =
         "A leader transfers leadership if one command keeps all clients waiting for this time."},
    {.name = "max_entry_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kKiB,
     .max = kEntryBytesMax,
     .field = FIELD(replica.command_bytes_max),
     .meaning =
         "The largest command or transaction that is accepted, and the most that a script may "
         "write; a larger one gets an error. For values of tens of MiB on slow machines, increase "
         "`--election_timeout_ms` as well. Otherwise the followers may elect a new leader while "
         "such a value is written."},
    {.name = "batch_bytes",
     .kind = Kind::kBytes,
     .default_value = "1MiB",
     .unit = "bytes",
     .min = kKiB,
     .max = kBatchBytesMax,
     .field = FIELD(replica.batch_bytes),
     .meaning = "Once a log entry has commands of this size, the next entry begins."},
    {.name = "entries_inflight",
     .default_value = "4",
     .unit = "entries",
     .min = 1,
     .max = 1024,
     .field = FIELD(replica.entries_inflight_max),
     .meaning =
         "How many log entries may wait to be committed while the next one collects commands. "
         "If commits are slow, one more follows every 2 ms, up to 16 times as many."},
    {.name = "write_gathering_us",
     .default_value = "1000",
     .unit = "µs",
     .max = 100'000,
     .field = FIELD(replica.commit_delay_us_max),
     .meaning = "The longest time that a write waits for writes of other clients, so that they "
                "share one sync. A batch waits for clients that were just answered and usually "
                "write again at once, and at an even load for the next writes; a single client "
                "never waits. Timers can add a millisecond. A batch that would only queue behind "
                "the sync in flight may also wait for that. 0: no wait."},
    {.name = "write_queue_bytes",
     .kind = Kind::kBytes,
     .default_value = "8MiB",
     .unit = "bytes",
     .min = 64 * kKiB,
     .max = kGiB,
     .field = FIELD(replica.queue_bytes_max),
     .meaning = "Size of the executed writes that may wait to enter the log. Above it, further "
                "writes wait unexecuted."},
    {.name = "uncommitted_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kMiB,
     .max = 4 * kGiB,
     .field = FIELD(replica.raft.uncommitted_bytes_max),
     .meaning = "Largest size of the entries that are proposed and not yet committed."},
    {.name = "append_bytes",
     .kind = Kind::kBytes,
     .default_value = "1MiB",
     .unit = "bytes",
     .min = 4 * kKiB,
     .max = kAppendBytesMax,
     .field = FIELD(replica.raft.append_bytes_max),
     .meaning = "Size of the entries in one message to a follower."},
    {.name = "follower_window_bytes",
     .kind = Kind::kBytes,
     .default_value = "16MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = 64 * kKiB,
     .max = kGiB,
     .field = FIELD(replica.raft.inflight_bytes_max),
     .meaning = "Size of the entries that are sent to a follower and not yet acknowledged."},
    {.name = "follower_window_messages",
     .default_value = "256",
     .unit = "messages",
     .min = 1,
     .max = 65'536,
     .field = FIELD(replica.raft.inflight_messages_max),
     .meaning = "Messages with entries that are sent to a follower and not yet acknowledged."},
    {.name = "log_cache_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kMiB,
     .max = 64 * kGiB,
     .field = FIELD(replica.raft.cache_bytes_max),
     .meaning = "Recent log entries kept in memory for followers."},
    {.name = "peer_queue_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kMiB,
     .max = 4 * kGiB,
     .field = FIELD(peer_queue_bytes_max),
     .meaning =
         "Size of the queue for one peer. Above it, messages are dropped (Raft sends them again)."},
    {.name = "requirepass_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(requirepass_file),
     .meaning = "A file with the passwords that clients may use, one per line; read again at "
                "SIGHUP. Empty: clients need no password, unless there is a `requirepass`."},
    {.name = "requirepass",
     .kind = Kind::kSecret,
     .default_value = "",
     .change = Change::kAtOnce,
     .field = FIELD(requirepass),
     .meaning = "A password that clients may use, besides those in `--requirepass_file`. It can't "
                "be given as a flag, because all users of a machine can see command lines. Write "
                "it into the file that `--config` names, and let no other users read that file. "
                "Both apply only while the user `default` has no passwords of its own, such as by "
                "`CONFIG SET requirepass`."},
    {.name = "aclfile",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(acl_file),
     .meaning = "A file of users, as in Redis. It applies until the first change of the cluster's "
                "users, and later only for `ACL LOAD` and `ACL SAVE`."},
    {.name = "acllog_max_len",
     .default_value = "128",
     .unit = "entries",
     .max = 10'000,
     .change = Change::kAtOnce,
     .redis_name = "acllog-max-len",
     .field = FIELD(acl_log_length),
     .meaning = "How many denials `ACL LOG` keeps."},
    {.name = "protected_mode",
     .kind = Kind::kSwitch,
     .default_value = "true",
     .change = Change::kAtOnce,
     .redis_name = "protected-mode",
     .field = FIELD(clients.protected_mode),
     .meaning = "While no password is required, only clients on this machine are served."},
    {.name = "maxmemory",
     .kind = Kind::kMemory,
     .default_value = "40%",
     .unit = "bytes",
     .max = 1024 * 1024 * kGiB,
     .change = Change::kAtOnce,
     .field = FIELD(replica.maxmemory),
     .meaning =
         "Limit for data and sessions. Above it, keys are evicted, or writes that need "
         "memory are refused (`OOM`). A command is undone if it leaves 1.25 times as much, "
         "or if it reaches the memory ceiling while it runs. A size such as `512mb` or `4gb`, or "
         "a percentage of this machine's memory, or of what a cgroup or `ulimit -v` "
         "allows the process. 0: no limit. The smallest value of all members applies to the "
         "whole cluster."},
    {.name = "databases",
     .default_value = "16",
     .unit = "databases",
     .min = 1,
     .max = data::Databases::kMax,
     .field = FIELD(replica.databases),
     .meaning = "How many databases clients may choose from with `SELECT`. The leader's value "
                "applies to all nodes."},
    {.name = "maxclients",
     .default_value = "10000",
     .unit = "connections",
     .min = 1,
     .max = 1'000'000,
     .change = Change::kAtOnce,
     .field = FIELD(clients.clients_max),
     .meaning =
         "How many clients may be connected; one more gets `ERR max number of clients reached`."},
    {.name = "timeout",
     .default_value = "0",
     .unit = "s",
     .max = INT32_MAX,
     .change = Change::kAtOnce,
     .field = FIELD(clients.idle_timeout_s),
     .meaning = "Idle time after which a client is disconnected. 0: never."},
    {.name = "client_output_soft_bytes",
     .kind = Kind::kBytes,
     .default_value = "1MiB",
     .unit = "bytes",
     .min = 16 * kKiB,
     .max = 4 * kGiB,
     .change = Change::kAtOnce,
     .redis_name = "client-output-soft-bytes",
     .field = FIELD(clients.output_bytes_soft),
     .meaning = "Once a client's unread replies reach this size, its next commands wait until "
                "it reads them."},
    {.name = "client_output_hard_bytes",
     .kind = Kind::kBytes,
     .default_value = "256MiB",
     .unit = "bytes",
     .min = 16 * kKiB,
     .max = 64 * kGiB,
     .change = Change::kAtOnce,
     .redis_name = "client-output-hard-bytes",
     .field = FIELD(clients.output_bytes_hard),
     .meaning = "Once a client's unread replies reach this size, it is disconnected if it reads "
                "nothing for 10 s. At least the soft limit."},
    {.name = "client_output_buffer_limit",
     .kind = Kind::kOutputLimits,
     .default_value = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
     .change = Change::kAtOnce,
     .redis_name = "client-output-buffer-limit",
     .field = FIELD(clients.output_limits),
     .meaning = "As in Redis: a class, a hard limit, a soft limit and seconds. A client is "
                "disconnected if its unread output reaches the hard limit, or stays at the soft "
                "one for longer than that. 0: no limit. `pubsub` also applies to `MONITOR` and to "
                "invalidation messages. For `slave` only the hard limit applies: it is how far an "
                "external replica may lag."},
    {.name = "client_query_bytes",
     .kind = Kind::kBytes,
     .default_value = "1GiB",
     .unit = "bytes",
     .min = kMiB,
     .max = 4 * kGiB,
     .change = Change::kAtOnce,
     .redis_name = "client-query-buffer-limit",
     .field = FIELD(clients.query_buffer_bytes_max),
     .meaning = "Size of the requests of one client that may be buffered, also while its commands "
                "wait because it does not read their replies."},
    {.name = "maxmemory_clients",
     .kind = Kind::kMemory,
     .default_value = "10%",
     .unit = "bytes",
     .min = kMiB,
     .max = 1024 * 1024 * kGiB,
     .or_zero = true,
     .change = Change::kAtOnce,
     .redis_name = "maxmemory-clients",
     .field = FIELD(clients.buffer_bytes_max),
     .meaning = "Limit for the buffers and the state of all clients together. Above it, the "
                "largest clients are disconnected. A size of at least 1MiB, or a percentage of the "
                "same memory as for `maxmemory`. It also limits one request: to a quarter, or to "
                "1.5 times `max_entry_bytes` if that is more. 0: no limit."},
    {.name = "tracking_table_max_keys",
     .default_value = "1000000",
     .scales_down = true,
     .unit = "keys",
     .max = INT64_MAX,
     .change = Change::kAtOnce,
     .redis_name = "tracking-table-max-keys",
     .field = FIELD(clients.tracked_keys_max),
     .meaning = "How many keys this node remembers for clients with `CLIENT TRACKING`, with 256 "
                "bytes for each on average. Above it, the oldest keys are forgotten, and their "
                "clients get an invalidation message. 0: no limit."},
    {.name = "client_outstanding",
     .default_value = "16384",
     .unit = "commands",
     .min = 1,
     .max = 1 << 20,
     .field = FIELD(clients.outstanding_commands_max),
     .meaning = "How many commands of one client may wait for their replies. Above it, the node "
                "stops reading from the client."},
    {.name = "busy_reply_threshold",
     .default_value = "5000",
     .unit = "ms",
     .max = 1000 * kYearS,
     .change = Change::kAtOnce,
     .redis_name = "busy-reply-threshold",
     .redis_alias = "lua-time-limit",
     .field = FIELD(replica.busy_reply_ms),
     .meaning = "Once a script has run for this time, other clients get `BUSY` instead of waiting "
                "for its end. 0: never."},
    {.name = "script_memory",
     .kind = Kind::kBytes,
     .default_value = "0",
     .unit = "bytes",
     .min = lua::kMemoryBytesMin,
     .max = lua::kMemoryBytesMax,
     .or_zero = true,
     .field = FIELD(replica.script_memory_bytes),
     .meaning = "The memory that a script or function may use. One that needs more is stopped, and "
                "has changed nothing. 0: 128MiB, but at most an eighth of the memory that the "
                "process may use. The leader's value takes precedence."},
    {.name = "slowlog_log_slower_than",
     .default_value = "10000",
     .unit = "µs",
     .max = 1'000'000 * kYearS,
     .or_minus_one = true,
     .change = Change::kAtOnce,
     .redis_name = "slowlog-log-slower-than",
     .field = FIELD(replica.timing.slower_than_us),
     .meaning = "Commands that take at least this time are kept for `SLOWLOG`. -1: none."},
    {.name = "slowlog_max_len",
     .default_value = "128",
     .unit = "commands",
     .max = kSlowLogLengthMax,
     .change = Change::kAtOnce,
     .redis_name = "slowlog-max-len",
     .field = FIELD(replica.timing.slow_log_length),
     .meaning = "How many commands `SLOWLOG` keeps."},
    {.name = "latency_monitor_threshold",
     .default_value = "0",
     .unit = "ms",
     .max = 1000 * kYearS,
     .change = Change::kAtOnce,
     .redis_name = "latency-monitor-threshold",
     .field = FIELD(replica.timing.latency_threshold_ms),
     .meaning = "Events that take at least this time are kept for `LATENCY`. 0: none."},
    {.name = "latency_tracking",
     .kind = Kind::kSwitch,
     .default_value = "true",
     .change = Change::kAtOnce,
     .redis_name = "latency-tracking",
     .field = FIELD(latency_tracking),
     .meaning = "Whether `INFO latencystats` shows the commands. Their times are always measured."},
    {.name = "latency_tracking_info_percentiles",
     .kind = Kind::kPercentiles,
     .default_value = "50 99 99.9",
     .change = Change::kAtOnce,
     .redis_name = "latency-tracking-info-percentiles",
     .field = FIELD(latency_percentiles),
     .meaning = "The percentiles that `INFO latencystats` shows."},
    {.name = "loglevel",
     .kind = Kind::kChoice,
     .default_value = "notice",
     .choices = "debug verbose notice warning nothing",
     .change = Change::kAtOnce,
     .field = FIELD(log_level),
     .meaning = "Which messages the node logs once it has started, from the most to the fewest: "
                "`debug`, `verbose`, `notice`, `warning`, `nothing`."},
    {.name = "log_format",
     .kind = Kind::kChoice,
     .default_value = "text",
     .choices = "text json",
     .field = FIELD(log_format),
     .meaning = "`json`: each line of the log on stderr is a JSON object."},
    {.name = "enable_debug_command",
     .kind = Kind::kChoice,
     .default_value = "no",
     .choices = "no local yes",
     .redis_name = "enable-debug-command",
     .field = FIELD(debug_clients),
     .meaning = "Which clients may send `DEBUG`. `no`: none. `local`: clients on this machine. "
                "`yes`: all."},
    {.name = "session_ttl",
     .default_value = "3600",
     .unit = "s",
     .min = 1,
     .max = kSessionTtlMaxS,
     .field = FIELD(replica.once.ttl_s),
     .meaning = "A session of `RAFT.ONCE` ends if it is not used for this time, unless "
                "`RAFT.SESSION OPEN` sets another one. Measured by the log's clock."},
    {.name = "session_replies",
     .default_value = "1024",
     .unit = "replies",
     .min = 1,
     .max = 65'536,
     .field = FIELD(replica.once.replies_max),
     .meaning = "How many replies of one session are kept for retries."},
    {.name = "session_reply_bytes",
     .kind = Kind::kBytes,
     .default_value = "64KiB",
     .unit = "bytes",
     .min = kKiB,
     .max = 64 * kMiB,
     .field = FIELD(replica.once.reply_bytes_max),
     .meaning = "Size of the replies that are kept for one session. Each session may need this "
                "memory on every node."},
    {.name = "sessions_max",
     .default_value = "10000",
     .unit = "sessions",
     .min = 1,
     .max = 1'000'000,
     .field = FIELD(replica.once.sessions_max),
     .meaning = "How many sessions may be open; one more gets `MAXSESSIONS`."},
    {.name = "sessions_bytes_max",
     .kind = Kind::kBytes,
     .default_value = "128MiB",
     .unit = "bytes",
     .min = kMiB,
     .max = 64 * kGiB,
     .field = FIELD(replica.once.table_bytes_max),
     .meaning = "Memory for all sessions together, on every node. Above it, the sessions that "
                "would expire first lose their kept replies (`REPLYGONE`). If no replies are left "
                "to remove, no session can be opened (`MAXSESSIONS`)."},
    {.name = "digest_interval",
     .default_value = "600",
     .unit = "s",
     .max = kYearS,
     .scale = 1'000'000,
     .field = FIELD(replica.digest_interval_us),
     .meaning = "Time between two checks that all members have the same data. The leader's value "
                "is used. Nothing is checked while nothing is written. 0: never."},
    {.name = "max_cluster_version",
     .default_value = "2",
     .min = 1,
     .max = data::kNewestClusterVersion,
     .field = FIELD(replica.cluster_version_max),
     .meaning = "The newest [cluster version](../operating/upgrades.md) that this node supports. "
                "With a lower "
                "value it acts like an older release: for tests, or to found a cluster that can go "
                "back to that release."},
    {.name = "skip_command",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "index:position",
     .field = FIELD(unparsed.skip_command),
     .meaning =
         "A poison command, which crashes every node that applies it, as the nodes' logs name it. "
         "If all nodes have this setting, they skip the command, even if it was "
         "acknowledged. Commas separate several commands."},
    {.name = "shutdown_grace_ms",
     .default_value = "1000",
     .unit = "ms",
     .max = 60'000,
     .field = FIELD(shutdown_grace_ms),
     .meaning = "How long clients may take to read their replies after SIGTERM."},
};

}  // namespace

std::span<const SettingSpec> setting_table() {
  static const std::vector<SettingSpec> kAll = [] {
    std::vector<SettingSpec> all(std::begin(kSettingSpecs), std::end(kSettingSpecs));
    all.insert(std::ranges::find(all, "cluster_secret_file", &SettingSpec::name),
               name_settings().begin(), name_settings().end());
    const auto after_cluster = std::ranges::find(all, "cluster_secret_file", &SettingSpec::name);
    all.insert(after_cluster, port_settings().begin(), port_settings().end());
    all.insert(std::ranges::find(all, "digest_interval", &SettingSpec::name),
               snapshot_settings().begin(), snapshot_settings().end());
    return all;
  }();
  return kAll;
}

const SettingSpec* find_setting(std::string_view name) {
  const std::span<const SettingSpec> table = setting_table();
  const auto found = std::ranges::find_if(table, [name](const SettingSpec& spec) {
    return spec.name == name || (!name.empty() && spec.former_name == name);
  });
  return found == table.end() ? nullptr : &*found;
}

}  // namespace raftkv::server
