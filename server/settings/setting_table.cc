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

// The largest message must fit into a frame. It has one command of max_entry_bytes, and a few MiB
// more: see ReplicaOptions::batch_bytes and raft::Options::append_bytes_max.
constexpr uint64_t kEntryBytesMax = 512 * kMiB;
static_assert(kEntryBytesMax <= kFrameBytesMax / 2);

constexpr SettingSpec kSettingSpecs[] = {
    {.name = "node_id",
     .default_value = "1",
     .min = 1,
     .max = (uint64_t{1} << ShardPeer::kNodeBits) - 1,
     .field = FIELD(node_id),
     .meaning = "This node's ID in `--cluster`."},
    {.name = "cluster",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(unparsed.cluster),
     .meaning =
         "The initial members of a new cluster, as `id@client_host:port@peer_host:port,...`. The "
         "list must be the same on all of these nodes. If empty, the node creates a single-node "
         "cluster. Once the cluster exists, this setting never changes the membership; it only "
         "supplies alternative addresses for the members."},
    {.name = "join",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(join),
     .meaning = "Starts the node with no data. The node then waits until you add it to a running "
                "cluster with `raftkv-cli members add`. Requires `--listen` and `--shard_id`, and "
                "cannot be combined with `--cluster`."},
    {.name = "shard_id",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "random",
     .field = FIELD(shard_id),
     .meaning = "The ID of this node's shard (Raft group), as 40 hexadecimal digits. The ID is "
                "saved when the node first starts. After that, the node refuses to use a data "
                "directory with a different shard ID."},
    {.name = "cluster_name",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(cluster_name),
     .meaning = "A unique name for the cluster, such as `shop/production`. Use the same name on "
                "all nodes of all shards. The name prevents a node from joining the wrong cluster "
                "or shard, even if the cluster secret is the same."},
    {.name = "shard",
     .default_value = "1",
     .min = 1,
     .max = kShardsMax,
     .field = FIELD(replica.shard),
     .meaning = "This node's shard number. A shard numbered 2 or higher serves no keys until it "
                "has been added to the cluster with `raftkv-cli shards create` or `shards add`."},
    {.name = "wait_to_join",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(replica.wait_to_join),
     .meaning = "Makes shard 1 serve no keys until it has joined a sharded cluster, like the other "
                "shards. Set it on shard 1 of every sharded cluster. Otherwise, if its nodes start "
                "without their data, they act as an unsharded cluster and serve all slots."},
    {.name = "node_name",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(node_name),
     .meaning = "A name for this node, used instead of `--node_id`, `--cluster` and `--join`. If "
                "its data directory is empty, the node contacts the nodes in `--peers` and joins "
                "their cluster. It replaces any existing member with the same name."},
    {.name = "peers",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(unparsed.peers),
     .meaning = "The peer addresses of 1 to 9 nodes, as `host:port,...`. Requires `--node_name`. "
                "If `--bootstrap` is set, these nodes become the initial members."},
    {.name = "announce",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "from `--listen` and `--peer_listen`",
     .unit = "host",
     .field = FIELD(unparsed.announce),
     .meaning = "With `--node_name`: the host name or address that clients and other nodes use "
                "to reach this node."},
    {.name = "bootstrap",
     .kind = Kind::kText,
     .default_value = "",
     .field = FIELD(bootstrap),
     .meaning =
         "Allows the nodes in `--peers` to create a new cluster if none of them has any data. The "
         "value is either a deadline (a Unix timestamp in seconds) or the absolute path of a "
         "marker file. With a path, bootstrapping is allowed only while the file exists, and the "
         "node deletes the file after joining a cluster. If empty, bootstrapping is not allowed."},
    {.name = "no_promote",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(no_promote),
     .meaning = "With `--node_name`: a new node joins as a learner, and remains a learner until "
                "you run `raftkv-cli members promote`. See [standby](../operating/standby.md)."},
    {.name = "listen",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "from `--cluster`, or 127.0.0.1:7001",
     .unit = "host:port",
     .field = FIELD(unparsed.listen),
     .meaning = "The address of the client port, for cluster-aware clients that follow `MOVED` "
                "redirects to the leader."},
    {.name = "standalone_listen",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "host:port",
     .field = FIELD(unparsed.standalone_listen),
     .meaning = "The address of the standalone port, for clients that are not cluster-aware. On "
                "this port, the cluster looks like a single Redis server. Empty: disabled."},
    {.name = "unixsocket",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(unix_socket),
     .meaning = "A Unix socket that behaves like the standalone port (`--standalone_listen`). "
                "Clients that connect through it are treated as local. Empty: disabled."},
    {.name = "unixsocketperm",
     .kind = Kind::kOctal,
     .default_value = "0",
     .max = 0777,
     .field = FIELD(unix_socket_mode),
     .meaning = "The permissions of the Unix socket in octal, such as `770`. Clients need write "
                "permission. 0: only the user that runs the server has access."},
    {.name = "sentinel_listen",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "host:port",
     .field = FIELD(unparsed.sentinel_listen),
     .meaning = "The address on which the node serves the Redis Sentinel protocol, usually on port "
                "26379. Clients are directed to the leader's `--standalone_listen` address, so "
                "configure both settings on all nodes. Empty: disabled."},
    {.name = "sentinel_name",
     .kind = Kind::kText,
     .default_value = "mymaster",
     .field = FIELD(sentinel.name),
     .meaning = "The master name that clients request on the Sentinel port."},
    {.name = "sentinel_requirepass",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .field = FIELD(sentinel.requires_password),
     .meaning = "Whether all commands on the Sentinel port require the password. If false, only "
                "`SENTINEL FAILOVER` requires it, and anyone can look up the addresses of the "
                "nodes."},
    {.name = "standalone_announce",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "`--standalone_listen`",
     .unit = "host:port",
     .field = FIELD(unparsed.standalone_announce),
     .meaning = "The address of this node's standalone port, as advertised to Sentinel clients. "
                "Set it if clients connect through NAT or port forwarding. If the host is 0.0.0.0, "
                "the host of the node's client address is used."},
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
     .meaning = "The address on which this node accepts connections from other nodes."},
    {.name = "peer_tls",
     .kind = Kind::kChoice,
     .default_value = "require",
     .choices = "off allow prefer require",
     .field = FIELD(peer_tls),
     .meaning =
         "Whether connections between nodes use TLS. This requires only the cluster secret; no "
         "certificates are needed. `allow` and `prefer` accept both TLS and plaintext; for "
         "outgoing connections, `allow` uses plaintext and `prefer` uses TLS. Change the mode one "
         "step at a time, and apply each step to all nodes before starting the next."},
    {.name = "http_listen",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "127.0.0.1, client port + 1000",
     .unit = "host:port",
     .field = FIELD(unparsed.http_listen),
     .meaning = "The address on which the node serves metrics, health checks and a status page "
                "over HTTP. `off`: disabled. If the default port is in use, the node runs "
                "without HTTP."},
    {.name = "io_threads",
     .default_value = "0",
     .unit = "threads",
     .max = 128,
     .redis_name = "io-threads",
     .field = FIELD(clients.io_threads),
     .meaning = "The number of threads that handle client I/O and encryption. This includes the "
                "main thread, so a value of 1 disables the extra threads. 0: use half of the CPU "
                "cores available to the process, up to 8. `CONFIG GET` shows the number in use."},
    {.name = "tcp_keepalive",
     .default_value = "300",
     .unit = "s",
     .max = INT16_MAX,  // Linux's limit for TCP_KEEPIDLE
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tcp-keepalive",
     .field = FIELD(clients.keepalive_s),
     .meaning = "The idle time after which the kernel sends TCP keepalive probes to a client. "
                "Changes apply to new connections only. 0: disabled."},
    {.name = "tls",
     .kind = Kind::kChoice,
     .default_value = "off",
     .choices = "off allow require",
     .change = SettingSpec::Change::kAtOnce,
     .field = FIELD(tls.mode),
     .meaning = "TLS on the client and HTTP ports. `allow`: each port accepts both TLS and "
                "plaintext. `require`: new plaintext connections are rejected with an error."},
    {.name = "tls_cert_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-cert-file",
     .field = FIELD(tls.cert_file),
     .meaning = "This node's certificate, followed by any intermediate CA certificates (PEM). "
                "The TLS files are reloaded when they change."},
    {.name = "tls_key_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-key-file",
     .field = FIELD(tls.key_file),
     .meaning = "The private key for this node's certificate (PEM, unencrypted)."},
    {.name = "tls_ca_cert_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-ca-cert-file",
     .field = FIELD(tls.ca_cert_file),
     .meaning = "The CA certificates used to verify client certificates (PEM)."},
    {.name = "tls_auth_clients",
     .kind = Kind::kChoice,
     .default_value = "yes",
     .choices = "no optional yes",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-auth-clients",
     .field = FIELD(tls.auth_clients),
     .meaning = "Whether TLS clients must present a certificate. `optional`: a certificate is "
                "not required, but must be valid if presented."},
    {.name = "tls_auth_clients_user",
     .kind = Kind::kChoice,
     .default_value = "off",
     .choices = "off cn",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-auth-clients-user",
     .field = FIELD(clients.certificate_names_user),
     .meaning =
         "If set to `cn`, the common name (CN) in a client's certificate is used as its user name. "
         "The client is authenticated automatically if that user exists and is enabled."},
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
     .meaning = "The ciphers for TLS 1.2, in the format of `openssl ciphers`."},
    {.name = "tls_ciphersuites",
     .kind = Kind::kText,
     .default_value = "",
     .default_description = "OpenSSL's defaults",
     .change = SettingSpec::Change::kAtOnce,
     .redis_name = "tls-ciphersuites",
     .field = FIELD(tls.algorithms.ciphersuites),
     .meaning = "The cipher suites for TLS 1.3, separated by colons."},
    {.name = "cluster_secret_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(cluster_secret_file),
     .meaning = "A file containing the cluster secret, which must be at least 32 bytes long and "
                "the same on every node. Without it, the node rejects all other nodes. The file "
                "may list several secrets, one per line: the node uses the first and accepts any "
                "of them."},
    {.name = "data_dir",
     .kind = Kind::kText,
     .default_value = "raftkv-data",
     .unit = "path",
     .redis_name = "dir",
     .field = FIELD(data_dir),
     .meaning = "The directory for the log, metadata and snapshots. It is created if it does not "
                "exist."},
    {.name = "import_rdb",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(import_rdb),
     .meaning = "An RDB file with the initial data for a new cluster. All initial members need "
                "the same file. Ignored once the cluster exists, and on nodes that join later."},
    {.name = "read_mode",
     .kind = Kind::kChoice,
     .default_value = "read_index",
     .choices = "read_index lease stale",
     .field = FIELD(replica.read_mode),
     .meaning = "The consistency level for reads. `read_index`: reads are linearizable, because "
                "the leader confirms its leadership with a quorum for each batch of reads. "
                "`lease`: the leader skips that round trip while it holds a lease. Reads are "
                "linearizable as long as clock drift is below 10%. `stale`: any node replies "
                "immediately, possibly with stale data."},
    {.name = "lease_ms",
     .default_value = "10",
     .unit = "ms",
     .min = 1,
     .max = 60'000,
     .scale = 1000,
     .field = FIELD(replica.lease_us),
     .meaning = "The lease duration for `read_mode = lease`. If the lease is at least three times "
                "the round-trip time between nodes, reads under steady load never wait for it to "
                "be renewed. Failover after a crash can be delayed by up to this duration. Must "
                "not exceed `election_timeout_ms`."},
    {.name = "follower_reads",
     .kind = Kind::kChoice,
     .default_value = "linearizable",
     .choices = "off linearizable stale",
     .field = FIELD(replica.follower_reads),
     .meaning = "How a follower handles reads from clients that have sent `READONLY`. "
                "`linearizable`: it asks the leader for the commit index, and replies once it "
                "has applied the log up to that index. `stale`: it replies immediately, possibly "
                "with stale data. `off`: it replies `MOVED`, as it does without `READONLY`."},
    {.name = "heartbeat_ms",
     .default_value = "50",
     .unit = "ms",
     .min = 1,
     .max = 10'000,
     .scale = 1000,
     .field = FIELD(replica.raft.heartbeat_us),
     .meaning = "The interval between the leader's heartbeats."},
    {.name = "election_timeout_ms",
     .default_value = "400",
     .unit = "ms",
     .min = 3,
     .max = 60'000,
     .scale = 1000,
     .field = FIELD(replica.raft.election_timeout_us),
     .meaning = "How long a follower waits without hearing from the leader before it starts an "
                "election. The actual timeout is chosen at random, between one and two times this "
                "value. Must be at least 3 times `heartbeat_ms`."},
    {.name = "leader_priority",
     .default_value = "50",
     .max = 100,
     .change = Change::kAtOnce,
     .field = FIELD(leader_priority),
     .meaning = "This node's priority for becoming the leader. If a healthy voter has a higher "
                "priority than the current leader, leadership is transferred to that voter. See "
                "[zones](../operating/zones.md)."},
    {.name = "slow_leader_transfer",
     .kind = Kind::kSwitch,
     .default_value = "true",
     .change = Change::kAtOnce,
     .field = FIELD(slow_leader_transfer),
     .meaning = "Whether the leader transfers leadership when its CPU, disk or network has been "
                "much slower than another voter's for about 10 seconds. See [slow "
                "nodes](../operating/slow-nodes.md)."},
    {.name = "disk_stall_ms",
     .default_value = "2000",
     .unit = "ms",
     .min = 100,
     .max = 600'000,
     .scale = 1000,
     .field = FIELD(replica.raft.disk_stall_us),
     .meaning =
         "The leader steps down if a disk write stalls for this long, unless it is the only "
         "voter. Elections and leadership transfers tolerate any fsync latency below this value."},
    {.name = "main_thread_stall_ms",
     .default_value = "2000",
     .unit = "ms",
     .min = 100,
     .max = 86'400'000,
     .scale = 1000,
     .field = FIELD(replica.main_stall_us),
     .meaning = "The leader transfers leadership if its main thread, which executes commands, is "
                "blocked for this long."},
    {.name = "main_thread_busy_ms",
     .default_value = "30000",
     .unit = "ms",
     .min = 100,
     .max = 86'400'000,
     .scale = 1000,
     .field = FIELD(replica.main_busy_us),
     .meaning = "A command, transaction or script that runs for this long is aborted and rolled "
                "back."},
    {.name = "auto_clock_reset",
     .kind = Kind::kSwitch,
     .default_value = "true",
     .field = FIELD(replica.auto_clock_reset),
     .meaning = "If the voters' clocks step forward by 2 seconds or more, the leader resets the "
                "cluster's time, preserving remaining TTLs. If disabled, the cluster's time runs "
                "10% fast until it has caught up."},
    {.name = "max_entry_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kKiB,
     .max = kEntryBytesMax,
     .field = FIELD(replica.command_bytes_max),
     .meaning =
         "The maximum size of a command, a transaction, or the writes of a script. Anything "
         "larger is rejected with an error. From cluster version 5 on, the default is reduced "
         "only as far as the memory of the smallest member requires; `CONFIG GET` shows the "
         "limit in force. If you store very large values (tens of MiB) on "
         "slow machines, also increase `--election_timeout_ms`. Otherwise, writing such a "
         "value may trigger an election."},
    {.name = "commit_delay_us",
     .default_value = "1000",
     .unit = "µs",
     .max = 100'000,
     .field = FIELD(replica.commit_delay_us_max),
     .meaning = "How long a write may wait for other clients' writes so that they share one fsync "
                "(group commit), in addition to an fsync that is already in progress. A write "
                "waits for the commit of the previous batch, or for clients that have just "
                "received a reply and usually write again immediately. With dozens of such "
                "clients, the delay can be up to three times this value. Timer resolution can add "
                "another millisecond. Under a "
                "continuous load, followers that are not needed for the quorum receive up to eight "
                "batches at once. 0: no delay, and all followers receive each batch immediately."},
    {.name = "log_cache_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .scales_down = true,
     .unit = "bytes",
     .min = kMiB,
     .max = 64 * kGiB,
     .field = FIELD(replica.raft.cache_bytes_max),
     .meaning = "The maximum size of the log entries cached in memory for lagging followers."},
    {.name = "requirepass_file",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(requirepass_file),
     .meaning = "A file of passwords that clients may use, one per line. Reloaded on SIGHUP. "
                "Empty: no password is required, unless `requirepass` is set."},
    {.name = "requirepass",
     .kind = Kind::kSecret,
     .default_value = "",
     .change = Change::kAtOnce,
     .field = FIELD(requirepass),
     .meaning =
         "A password that clients may use, in addition to those in `--requirepass_file`. "
         "Avoid Redis's `--requirepass PASSWORD`, because other users can see a command line. "
         "Put the password in the `--config` file, and make that file unreadable to other "
         "users. Both settings are ignored once a password has been set directly on the "
         "`default` user, for example with `CONFIG SET requirepass`."},
    {.name = "aclfile",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "path",
     .field = FIELD(acl_file),
     .meaning =
         "An ACL file, as in Redis. It defines the initial users. Once any user has been changed "
         "in the running cluster, the file is used only by `ACL LOAD` and `ACL SAVE`. A single "
         "node that replaces `redis-server` applies the file at each start instead."},
    {.name = "acllog_max_len",
     .default_value = "128",
     .unit = "entries",
     .max = 10'000,
     .change = Change::kAtOnce,
     .redis_name = "acllog-max-len",
     .field = FIELD(acl_log_length),
     .meaning = "The maximum number of entries in `ACL LOG`."},
    {.name = "protected_mode",
     .kind = Kind::kSwitch,
     .default_value = "true",
     .change = Change::kAtOnce,
     .redis_name = "protected-mode",
     .field = FIELD(clients.protected_mode),
     .meaning = "If enabled and no password is set, only local clients are accepted."},
    {.name = "maxmemory",
     .kind = Kind::kMemory,
     .default_value = "40%",
     .unit = "bytes",
     .max = 1024 * 1024 * kGiB,
     .change = Change::kAtOnce,
     .field = FIELD(replica.maxmemory),
     .meaning = "The memory limit for data and sessions. Above it, keys are evicted, or writes "
                "that need memory are rejected with `OOM`. A command is rolled back if memory "
                "usage exceeds 1.25 times this limit when the command finishes, or reaches the "
                "hard memory limit while it is running. Specify a size such as `512mb` or `4gb`, "
                "or a percentage of the memory available to the process (the machine's memory, or "
                "a lower cgroup or `ulimit -v` limit). A cache can use 70%. 0: no limit. If the "
                "nodes have different "
                "values, the lowest value applies to all of them."},
    {.name = "databases",
     .default_value = "16",
     .unit = "databases",
     .min = 1,
     .max = data::Databases::kMax,
     .field = FIELD(replica.databases),
     .meaning = "The number of databases available to `SELECT`. The leader's value applies to "
                "all nodes."},
    {.name = "maxclients",
     .default_value = "10000",
     .unit = "connections",
     .min = 1,
     .max = 1'000'000,
     .change = Change::kAtOnce,
     .field = FIELD(clients.clients_max),
     .meaning = "The maximum number of connected clients. Additional clients receive `ERR max "
                "number of clients reached`."},
    {.name = "timeout",
     .default_value = "0",
     .unit = "s",
     .max = INT32_MAX,
     .change = Change::kAtOnce,
     .field = FIELD(clients.idle_timeout_s),
     .meaning = "The idle time after which a client is disconnected. 0: never."},
    {.name = "client_output_buffer_limit",
     .kind = Kind::kOutputLimits,
     .default_value = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
     .change = Change::kAtOnce,
     .redis_name = "client-output-buffer-limit",
     .field = FIELD(clients.output_limits),
     .meaning = "As in Redis: a client class, a hard limit, a soft limit and a number of "
                "seconds. A client is disconnected if its unread output reaches the hard limit, "
                "or stays at or above the soft limit for longer than that many seconds. 0: no "
                "limit. `pubsub` also covers `MONITOR` and invalidation messages. For `slave`, "
                "only the hard limit applies; it limits how far an external replica may lag."},
    {.name = "external_replica_modules",
     .kind = Kind::kSwitch,
     .default_value = "false",
     .change = Change::kAtOnce,
     .field = FIELD(replica.external_replica_modules),
     .meaning = "Whether external replicas have the JSON and Bloom filter modules loaded; replicas "
                "do not report this themselves. If false, a replica is disconnected as soon as a "
                "JSON or Bloom filter key would be sent to it."},
    {.name = "client_query_bytes",
     .kind = Kind::kBytes,
     .default_value = "1GiB",
     .unit = "bytes",
     .min = kMiB,
     .max = 4 * kGiB,
     .change = Change::kAtOnce,
     .redis_name = "client-query-buffer-limit",
     .field = FIELD(clients.query_buffer_bytes_max),
     .meaning = "The maximum size of one client's buffered requests. If a client stops reading its "
                "replies, its commands are paused, but its requests continue to be buffered."},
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
     .meaning = "The memory limit for the buffers and state of all clients combined. Above it, the "
                "clients that use the most memory are disconnected. Specify a size of at least "
                "1MiB, or a percentage of the available memory (see `maxmemory`). A single request "
                "is limited to a quarter of this value, or to 1.5 times `max_entry_bytes` if that "
                "is larger. Large requests that wait for memory may hold as much again. 0: no "
                "limit."},
    {.name = "tracking_table_max_keys",
     .default_value = "1000000",
     .scales_down = true,
     .unit = "keys",
     .max = INT64_MAX,
     .change = Change::kAtOnce,
     .redis_name = "tracking-table-max-keys",
     .field = FIELD(clients.tracked_keys_max),
     .meaning = "The maximum number of keys that this node tracks for `CLIENT TRACKING`, with a "
                "memory budget of 256 bytes per key on average. Above the limit, the oldest keys "
                "are evicted from the tracking table, and their clients receive an invalidation "
                "message. 0: no limit."},
    {.name = "busy_reply_threshold",
     .default_value = "5000",
     .unit = "ms",
     .max = 1000 * kYearS,
     .change = Change::kAtOnce,
     .redis_name = "busy-reply-threshold",
     .redis_alias = "lua-time-limit",
     .field = FIELD(replica.busy_reply_ms),
     .meaning = "Once a script has run for this long, other clients receive `BUSY` instead of "
                "waiting for it to finish. 0: never."},
    {.name = "script_memory",
     .kind = Kind::kBytes,
     .default_value = "0",
     .unit = "bytes",
     .min = lua::kMemoryBytesMin,
     .max = lua::kMemoryBytesMax,
     .or_zero = true,
     .field = FIELD(replica.script_memory_bytes),
     .meaning = "The memory limit for a script or function. A script that exceeds it is aborted "
                "and rolled back. 0: 128MiB, or an eighth of the memory available to the process "
                "if that is less. The leader's value takes precedence."},
    {.name = "slowlog_log_slower_than",
     .default_value = "10000",
     .unit = "µs",
     .max = 1'000'000 * kYearS,
     .or_minus_one = true,
     .change = Change::kAtOnce,
     .redis_name = "slowlog-log-slower-than",
     .field = FIELD(replica.timing.slower_than_us),
     .meaning = "Commands that take at least this long are recorded in `SLOWLOG`. -1: disabled."},
    {.name = "slowlog_max_len",
     .default_value = "128",
     .unit = "commands",
     .max = kSlowLogLengthMax,
     .change = Change::kAtOnce,
     .redis_name = "slowlog-max-len",
     .field = FIELD(replica.timing.slow_log_length),
     .meaning = "The maximum number of commands in `SLOWLOG`."},
    {.name = "latency_monitor_threshold",
     .default_value = "0",
     .unit = "ms",
     .max = 1000 * kYearS,
     .change = Change::kAtOnce,
     .redis_name = "latency-monitor-threshold",
     .field = FIELD(replica.timing.latency_threshold_ms),
     .meaning = "Events that take at least this long are recorded by the latency monitor "
                "(`LATENCY`). 0: disabled."},
    {.name = "latency_tracking",
     .kind = Kind::kSwitch,
     .default_value = "true",
     .change = Change::kAtOnce,
     .redis_name = "latency-tracking",
     .field = FIELD(latency_tracking),
     .meaning = "Whether `INFO latencystats` reports per-command latencies. They are measured "
                "regardless of this setting."},
    {.name = "latency_tracking_info_percentiles",
     .kind = Kind::kPercentiles,
     .default_value = "50 99 99.9",
     .change = Change::kAtOnce,
     .redis_name = "latency-tracking-info-percentiles",
     .field = FIELD(latency_percentiles),
     .meaning = "The percentiles reported by `INFO latencystats`."},
    {.name = "loglevel",
     .kind = Kind::kChoice,
     .default_value = "notice",
     .choices = "debug verbose notice warning nothing",
     .change = Change::kAtOnce,
     .field = FIELD(log_level),
     .meaning = "The log level after startup, from most to least verbose: `debug`, `verbose`, "
                "`notice`, `warning`, `nothing`. Errors and the audit trail are always logged."},
    {.name = "log_format",
     .kind = Kind::kChoice,
     .default_value = "text",
     .choices = "text json",
     .field = FIELD(log_format),
     .meaning = "The format of the log on stderr. `json`: each line is a JSON object."},
    {.name = "enable_debug_command",
     .kind = Kind::kChoice,
     .default_value = "no",
     .choices = "no local yes",
     .redis_name = "enable-debug-command",
     .field = FIELD(debug_clients),
     .meaning = "Which clients may run `DEBUG`. `no`: none. `local`: local clients only. `yes`: "
                "all clients."},
    {.name = "session_ttl_s",
     .default_value = "3600",
     .unit = "s",
     .min = 1,
     .max = kSessionTtlMaxS,
     .field = FIELD(replica.once.ttl_s),
     .meaning =
         "The idle time after which a `RAFT.ONCE` session expires, unless `RAFT.SESSION OPEN` sets "
         "a different TTL. The time is measured using the timestamps in the Raft log."},
    {.name = "session_reply_bytes",
     .kind = Kind::kBytes,
     .default_value = "64KiB",
     .unit = "bytes",
     .min = kKiB,
     .max = 64 * kMiB,
     .field = FIELD(replica.once.reply_bytes_max),
     .meaning = "The maximum total size of the replies that one session stores for retries. A "
                "session stores at most 1024 replies. Each session may use this much memory on "
                "every node."},
    {.name = "sessions_max",
     .default_value = "10000",
     .unit = "sessions",
     .min = 1,
     .max = 1'000'000,
     .field = FIELD(replica.once.sessions_max),
     .meaning = "The maximum number of open sessions. Once the limit is reached, new sessions are "
                "rejected with `MAXSESSIONS`. A user with restricted ACL permissions can open at "
                "most 90% of the sessions that other users have left available."},
    {.name = "sessions_bytes_max",
     .kind = Kind::kBytes,
     .default_value = "128MiB",
     .unit = "bytes",
     .min = kMiB,
     .max = 64 * kGiB,
     .field = FIELD(replica.once.table_bytes_max),
     .meaning = "The memory limit for all sessions combined, on every node. Above it, stored "
                "replies are evicted (`REPLYGONE`), starting with the sessions that are closest "
                "to expiry. If no replies are left to evict, new sessions are rejected "
                "(`MAXSESSIONS`)."},
    {.name = "snapshot_log_bytes",
     .kind = Kind::kBytes,
     .default_value = "1GiB",
     .unit = "bytes",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(replica.snapshots.limits.log_bytes),
     .meaning =
         "The node takes a snapshot and compacts the log when the log has grown by this much since "
         "the last snapshot. If the last snapshot is larger than this value, its size is used as "
         "the threshold instead. The first snapshot is taken early, at a different point on each "
         "node, so that the nodes do not all write snapshots at the same time. To keep restarts "
         "fast, a node also takes a snapshot after it has spent 30 s of CPU time applying log "
         "entries (for large datasets, 30 s per GiB of snapshot size). 0: log size never triggers "
         "a snapshot. If `snapshot_entries` is also 0, neither does CPU time."},
    {.name = "snapshot_entries",
     .default_value = "0",
     .unit = "entries",
     .max = 1'000'000'000'000,
     .field = FIELD(replica.snapshots.limits.log_entries),
     .meaning = "The node takes a snapshot once this many entries have been applied since the "
                "last snapshot. 0: the number of entries never triggers a snapshot."},
    {.name = "flush_keep_s",
     .default_value = "86400",
     .unit = "s",
     .max = 365 * 86'400,
     .scale = 1'000'000,
     .change = Change::kAtOnce,
     .field = FIELD(flush_keep_us),
     .meaning = "How long the node keeps the data removed by `FLUSHALL` or `FLUSHDB` on disk, so "
                "that an accidental flush can be undone. 0: flushed data is not kept, and any data "
                "kept from earlier flushes is deleted."},
    {.name = "log_tail_entries",
     .default_value = "100000",
     .unit = "entries",
     .max = 1'000'000'000,
     .field = FIELD(replica.snapshots.limits.tail_entries),
     .meaning = "The number of log entries to retain when the log is compacted, so that followers "
                "that are slightly behind can catch up without a snapshot."},
    {.name = "log_tail_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes",
     .max = 64 * kGiB,
     .field = FIELD(replica.snapshots.limits.tail_bytes),
     .meaning = "The maximum total size of the log entries to retain when the log is compacted."},
    {.name = "snapshot_rate_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes/s",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(snapshot_rate_bytes),
     .meaning = "The rate limit for sending snapshots to other nodes. 0: no limit."},
    {.name = "snapshot_write_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes/s",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(replica.snapshots.job.writer.bytes_per_second_max),
     .meaning = "The rate limit for writing a snapshot, measured before compression. The limit "
                "keeps snapshots from delaying clients or log fsyncs. Small datasets are written "
                "more slowly, to spread the work over up to a minute, but the rate is not reduced "
                "below 16 MiB/s. If client writes are waiting for part of the dataset to be saved, "
                "that part is written faster. Unless you specify this setting, there is no limit "
                "while the node receives no writes. 0: as fast as the disk allows."},
    {.name = "digest_interval_s",
     .default_value = "600",
     .unit = "s",
     .max = kYearS,
     .scale = 1'000'000,
     .field = FIELD(replica.digest_interval_us),
     .meaning = "The interval between consistency checks, which verify that all members have the "
                "same data. The leader's value applies. No checks run while there are no writes. "
                "0: disabled."},
    {.name = "max_cluster_version",
     .default_value = "0",
     .max = UINT32_MAX,
     .field = FIELD(replica.cluster_version_max),
     .meaning = "Makes the node behave like a release that supports at most this [cluster "
                "version](../operating/upgrades.md). Use it to create a cluster that can be "
                "rolled back to that release. 0: the newest version that this release supports."},
    {.name = "skip_command",
     .kind = Kind::kText,
     .default_value = "",
     .unit = "index:position",
     .field = FIELD(unparsed.skip_command),
     .meaning = "Skips a command that crashes every node that applies it. Specify the command's "
                "position as reported in the nodes' logs. The command is skipped only if this is "
                "set on all nodes. It is skipped even if it was acknowledged to the client. "
                "Separate multiple commands with commas."},
    {.name = "safe_point_timeout_ms",
     .default_value = "200",
     .unit = "ms",
     .max = 5000,
     .field = FIELD(clients.safe_point_timeout_ms),
     .meaning = "How long a leadership transfer, a shutdown or the removal of a member waits for "
                "clients to finish their current transaction or pipeline before it closes their "
                "connections. Other clients can stall for this long. 0: do not wait."},
    {.name = "shutdown_grace_ms",
     .default_value = "1000",
     .unit = "ms",
     .max = 60'000,
     .field = FIELD(shutdown_grace_ms),
     .meaning = "How long clients are given to read their pending replies after SIGTERM."},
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
