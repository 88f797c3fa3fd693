#include "server/settings/setting_table.h"

#include <algorithm>
#include <type_traits>

#include "server/command/transaction/once_command.h"
#include "server/lua/interpreter.h"
#include "server/peer/peer_options.h"
#include "server/replica/group/shard_peers.h"
#include "server/settings/config.h"
#include "storage/data/databases.h"

namespace raftkv::server {
namespace {

using Kind = SettingSpec::Kind;
using Change = SettingSpec::Change;

template <typename T>
SettingValue value_of(const T& field) {
  if constexpr (std::is_same_v<T, std::string>) {
    return field;
  } else if constexpr (std::is_same_v<T, OutputLimits>) {
    return field.text();
  } else {
    return static_cast<uint64_t>(field);
  }
}

template <typename T>
void assign(T& field, const SettingValue& value) {
  if constexpr (std::is_same_v<T, std::string>) {
    field = std::get<std::string>(value);
  } else if constexpr (std::is_same_v<T, OutputLimits>) {
    field.merge(*OutputLimits::parse(std::get<std::string>(value)));
  } else {
    field = static_cast<T>(std::get<uint64_t>(value));
  }
}

// Says where Config keeps the value of a setting.
#define FIELD(path)                                            \
  {[](const Config& config) { return value_of(config.path); }, \
   [](Config& config, const SettingValue& value) { assign(config.path, value); }}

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
     .max = (uint64_t{1} << ShardPeer::kNodeBits) - 1,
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
    {.name = "cluster_name",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(cluster_name),
     .meaning = "A name that all nodes of this cluster have, and no other cluster, such as "
                "`shop/production`. A node neither joins nor talks to nodes with another name, "
                "even if they have the same secret."},
    {.name = "shard",
     .default_value = "1",
     .min = 1,
     .max = kShardsMax,
     .field = FIELD(replica.shard),
     .meaning =
         "The number of this cluster among several shards. A shard numbered 2 or higher serves no "
         "keys until `raftkv-cli shards create` or `shards add` has joined it to the others."},
    {.name = "node_name",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(node_name),
     .meaning = "A name for this node, instead of `--node_id`, `--cluster` and `--join`. With an "
                "empty data directory it joins the cluster of its `--peers`, or replaces the "
                "member with this name."},
    {.name = "peers",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(unparsed.peers),
     .meaning = "With `--node_name`: the peer addresses of 1 to 9 nodes, `host:port,...`. With "
                "`--bootstrap` these are the founders."},
    {.name = "announce",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "from `--listen` and `--peer_listen`",
     .unit = "host",
     .field = FIELD(unparsed.announce),
     .meaning = "With `--node_name`: the host at which clients and other nodes reach this node."},
    {.name = "bootstrap",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(bootstrap),
     .meaning = "Lets the nodes in `--peers` found a cluster if all are empty. A Unix time in "
                "seconds: until then. An absolute path: while that file exists; a node that has a "
                "cluster deletes it. Empty: never."},
    {.name = "no_promote",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(no_promote),
     .meaning = "With `--node_name`: an empty node joins as a learner, and stays one until "
                "`raftkv-cli members promote`: see [standby](../operating/standby.md)."},
    {.name = "listen",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "from `--cluster`, or 127.0.0.1:7001",
     .unit = "host:port",
     .field = FIELD(unparsed.listen),
     .meaning = "The client port: for cluster-aware clients, which follow `MOVED` to the leader."},
    {.name = "standalone_listen",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "host:port",
     .field = FIELD(unparsed.standalone_listen),
     .meaning = "The standalone port: there the cluster looks like one Redis server, for clients "
                "that know only one address. Empty: none."},
    {.name = "unixsocket",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(unix_socket),
     .meaning =
         "A unix socket that behaves like the port of `--standalone_listen`. Its clients count "
         "as clients on this machine. Empty: none."},
    {.name = "unixsocketperm",
     .kind = Kind::kOctal,
     .default_value = "0",
     .max = 0777,
     .field = FIELD(unix_socket_mode),
     .meaning = "The unix socket's permissions in octal, such as `770`. A client needs write "
                "permission. 0: only the server's user."},
    {.name = "sentinel_listen",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "host:port",
     .field = FIELD(unparsed.sentinel_listen),
     .meaning =
         "Where the node answers like a Redis Sentinel, usually port 26379. It sends clients "
         "to the leader's `--standalone_listen`, so give both to all nodes. Empty: nowhere."},
    {.name = "sentinel_name",
     .kind = Kind::kText,
     .default_value = "mymaster",
     .field = FIELD(sentinel.name),
     .meaning = "The master name that clients ask for at the Sentinel port."},
    {.name = "sentinel_requirepass",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(sentinel.requires_password),
     .meaning =
         "Whether clients need the password for all commands at the Sentinel port. Otherwise only "
         "`SENTINEL FAILOVER` needs it, and anybody may learn the addresses of the nodes."},
    {.name = "standalone_announce",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "`--standalone_listen`",
     .unit = "host:port",
     .field = FIELD(unparsed.standalone_announce),
     .meaning =
         "The address that Sentinel ports give out for this node's standalone port, if clients "
         "reach it through NAT or a forwarded port. 0.0.0.0 means the node's client host."},
    {.name = "sentinel_announce",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "`--sentinel_listen`",
     .unit = "host:port",
     .field = FIELD(unparsed.sentinel_announce),
     .meaning = "Like `--standalone_announce`, but for this node's Sentinel port."},
    {.name = "peer_listen",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "from `--cluster`, or client port + 10000",
     .unit = "host:port",
     .field = FIELD(unparsed.peer_listen),
     .meaning = "Where the other nodes connect."},
    {.name = "peer_tls",
     .kind = Kind::kChoice,
     .default_value = "require",
     .choices = "off allow prefer require",
     .field = FIELD(peer_tls),
     .meaning = "TLS between nodes, which needs only the cluster's secret. `allow` and `prefer` "
                "accept both; the first dials with plain text, the second with TLS. Change it by "
                "one step on all nodes, then by the next."},
    {.name = "http_listen",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "127.0.0.1 and client port + 1000",
     .unit = "host:port",
     .field = FIELD(unparsed.http_listen),
     .meaning = "Where the node serves metrics, health checks and a status page over HTTP; `off`: "
                "nowhere. If the default port is occupied, the node runs without it."},
    {.name = "io_threads",
     .default_value = "0",
     .unit = "threads",
     .max = 128,
     .redis_name = "io-threads",
     .field = FIELD(clients.io_threads),
     .meaning =
         "How many threads read, write and encrypt for clients. The main thread counts, so 1 "
         "turns the others off. 0: half of the cores that the process may use, 8 at most. `CONFIG "
         "GET` shows the chosen number."},
    {.name = "tcp_keepalive",
     .default_value = "300",
     .unit = "s",
     .max = INT16_MAX,  // Linux's limit for TCP_KEEPIDLE
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tcp-keepalive",
     .field = FIELD(clients.keepalive_s),
     .meaning = "After this idle time the kernel checks whether a client is still there. A "
                "change applies to new connections. 0: never."},
    {.name = "tls",
     .kind = Kind::kChoice,
     .default_value = "off",
     .choices = "off allow require",
     .change = SettingSpec::Change::kAtOnce,
     .field = FIELD(tls.mode),
     .meaning = "TLS on the client and HTTP ports. `allow`: TLS and plain text share each "
                "port. `require`: new plain connections get an error."},
    {.name = "tls_cert_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-cert-file",
     .field = FIELD(tls.cert_file),
     .meaning = "This node's certificate, followed by those of intermediate authorities (PEM). The "
                "TLS files are reloaded when they change."},
    {.name = "tls_key_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-key-file",
     .field = FIELD(tls.key_file),
     .meaning = "The private key of this node's certificate (PEM, not encrypted)."},
    {.name = "tls_ca_cert_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-ca-cert-file",
     .field = FIELD(tls.ca_cert_file),
     .meaning = "The authorities that issue client certificates (PEM)."},
    {.name = "tls_auth_clients",
     .kind = Kind::kChoice,
     .default_value = "yes",
     .choices = "no optional yes",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-auth-clients",
     .field = FIELD(tls.auth_clients),
     .meaning = "Whether a TLS client needs a certificate. `optional`: no, but a certificate that "
                "it presents must be valid."},
    {.name = "tls_auth_clients_user",
     .kind = Kind::kChoice,
     .default_value = "off",
     .choices = "off cn",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-auth-clients-user",
     .field = FIELD(clients.certificate_names_user),
     .meaning = "`cn`: a client is logged in as the user that has the common name of its "
                "certificate, if there is one that is `on`."},
    {.name = "tls_protocols",
     .kind = Kind::kText,
     .default_value = tls::kDefaultProtocols,
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-protocols",
     .field = FIELD(tls.algorithms.protocols),
     .meaning = "The TLS versions offered to clients: 1.2, 1.3 or both."},
    {.name = "tls_ciphers",
     .kind = Kind::kText,
     .default_value = tls::kDefaultCiphers,
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-ciphers",
     .field = FIELD(tls.algorithms.ciphers),
     .meaning = "The ciphers for TLS 1.2, as `openssl ciphers` takes them."},
    {.name = "tls_ciphersuites",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "those of OpenSSL",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-ciphersuites",
     .field = FIELD(tls.algorithms.ciphersuites),
     .meaning = "The cipher suites for TLS 1.3, separated by colons."},
    {.name = "cluster_secret_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(cluster_secret_file),
     .meaning = "A file with the cluster's secret, at least 32 bytes, the same on every node. "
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
    {.name = "lease_ms",
     .default_value = "10",
     .unit = "ms",
     .min = 1,
     .max = 60'000,
     .scale = 1000,
     .field = FIELD(replica.lease_us),
     .meaning = "The length of the lease with `read_mode = lease`. If it lasts three round trips, "
                "steady reads never wait for one. The failover after a crash takes up to this much "
                "longer. At most `election_timeout_ms`."},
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
     .meaning = "A command, transaction or script that runs for this time is stopped and undone."},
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
    {.name = "commit_delay_us",
     .default_value = "1000",
     .unit = "µs",
     .max = 100'000,
     .field = FIELD(replica.commit_delay_us_max),
     .meaning = "How long a write may wait for writes of other clients, so that they share one "
                "sync. A batch waits for clients that were just answered and usually write again "
                "at once, and at an even load for the next writes; a single client never waits. "
                "While dozens of clients are returning, the wait can be three times as long. "
                "Timers can add a millisecond. A batch that would only queue behind the sync in "
                "flight may also wait for that. 0: no wait."},
    {.name = "append_bytes",
     .kind = Kind::kBytes,
     .default_value = "1MiB",
     .unit = "bytes",
     .min = 4 * kKiB,
     .max = kAppendBytesMax,
     .field = FIELD(replica.raft.append_bytes_max),
     .meaning = "Size of the entries in one message to a follower."},
    {.name = "log_cache_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kMiB,
     .max = 64 * kGiB,
     .field = FIELD(replica.raft.cache_bytes_max),
     .meaning = "Limit of the log entries kept in memory for followers that lag."},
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
     .meaning = "An ACL file, as in Redis. It applies until the first change of the cluster's "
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
    {.name = "external_replica_modules",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .change = Change::kAtOnce,
     .field = FIELD(replica.external_replica_modules),
     .meaning = "Whether external replicas have the JSON and Bloom filter modules, which they do "
                "not report. Otherwise a replica is dropped at the first such key."},
    {.name = "client_query_bytes",
     .kind = Kind::kBytes,
     .default_value = "1GiB",
     .unit = "bytes",
     .min = kMiB,
     .max = 4 * kGiB,
     .change = Change::kAtOnce,
     .redis_name = "client-query-buffer-limit",
     .field = FIELD(clients.query_buffer_bytes_max),
     .meaning = "Size of the requests of one client that may be buffered, even while its commands "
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
                "for it to finish. 0: never."},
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
                "`debug`, `verbose`, `notice`, `warning`, `nothing`. Errors and the audit trail "
                "are always logged."},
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
    {.name = "session_ttl_s",
     .default_value = "3600",
     .unit = "s",
     .min = 1,
     .max = kSessionTtlMaxS,
     .field = FIELD(replica.once.ttl_s),
     .meaning = "A `RAFT.ONCE` session expires after this idle time, unless `RAFT.SESSION OPEN` "
                "sets a different TTL. Measured by the log's clock."},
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
     .meaning = "How many sessions may be open; one more gets `MAXSESSIONS`. A restricted user "
                "gets nine tenths of what the other users have left."},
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
    {.name = "snapshot_log_bytes",
     .kind = Kind::kBytes,
     .default_value = "1GiB",
     .unit = "bytes",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(replica.snapshots.limits.log_bytes),
     .meaning =
         "Once entries of this size were applied since the last snapshot, or of that snapshot's "
         "size if it is larger, the node takes the next one and compacts the log. The first "
         "snapshot of a new node comes earlier, and at a different time on each node, so that they "
         "don't write at once. It also takes one once the entries have taken 30 s of processor "
         "time to apply, or 30 s for each GiB of the last snapshot, which bounds the replay at a "
         "start. 0: the size does not matter; if `snapshot_entries` is 0 too, the time does not "
         "either."},
    {.name = "snapshot_entries",
     .default_value = "0",
     .unit = "entries",
     .max = 1'000'000'000'000,
     .field = FIELD(replica.snapshots.limits.log_entries),
     .meaning =
         "Once this number of entries was applied since the last snapshot, the node takes the "
         "next one. 0: only their size matters."},
    {.name = "flush_keep_s",
     .default_value = "86400",
     .unit = "s",
     .max = 365 * 86'400,
     .scale = 1'000'000,
     .change = Change::kAtOnce,
     .field = FIELD(flush_keep_us),
     .meaning =
         "For how long the node keeps the data from before a `FLUSHALL` or `FLUSHDB` on its "
         "disk, so that a mistake can be undone. 0: it keeps none, and removes what it has."},
    {.name = "log_tail_entries",
     .default_value = "100000",
     .unit = "entries",
     .max = 1'000'000'000,
     .field = FIELD(replica.snapshots.limits.tail_entries),
     .meaning = "How many entries before a snapshot stay in the log, for followers that are a "
                "little behind."},
    {.name = "log_tail_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes",
     .max = 64 * kGiB,
     .field = FIELD(replica.snapshots.limits.tail_bytes),
     .meaning = "Largest size of the entries that stay in the log before a snapshot."},
    {.name = "snapshot_rate_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes/s",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(snapshot_rate_bytes),
     .meaning = "Speed at which snapshots are sent to other nodes. 0: no limit."},
    {.name = "snapshot_write_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes/s",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(replica.snapshots.job.writer.bytes_per_second_max),
     .meaning = "Highest speed at which a snapshot is written, counted before compression, so that "
                "neither clients nor the log's syncs wait for it. A dataset that would be written "
                "within a minute at this speed is written more slowly: in a minute, or at 16 "
                "MiB/s. Parts that writes to the dataset have to wait for are written faster. 0: "
                "as fast as the disk allows."},
    {.name = "digest_interval_s",
     .default_value = "600",
     .unit = "s",
     .max = kYearS,
     .scale = 1'000'000,
     .field = FIELD(replica.digest_interval_us),
     .meaning = "Time between two checks that all members have the same data. The leader's value "
                "is used. Nothing is checked while nothing is written. 0: never."},
    {.name = "max_cluster_version",
     .default_value = "0",
     .max = UINT32_MAX,
     .field = FIELD(replica.cluster_version_max),
     .meaning = "Makes the node act like a release that supports only this [cluster "
                "version](../operating/upgrades.md), to found a cluster that can roll back to that "
                "release. 0: the newest version of this release."},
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
  return kSettingSpecs;
}

const SettingSpec* find_setting(std::string_view name) {
  const std::span<const SettingSpec> table = setting_table();
  const auto found = std::ranges::find(table, name, &SettingSpec::name);
  return found == table.end() ? nullptr : &*found;
}

}  // namespace raftkv::server
