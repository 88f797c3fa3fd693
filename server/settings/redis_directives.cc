#include "server/settings/redis_directives.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/text/split.h"
#include "server/command/config/shared_setting.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {
namespace {

constexpr auto kDirectiveRules = [] {
  using enum DirectiveRule::Outcome;
  // Names are listed in full. A pattern could ignore a future directive that restricts access.
  return std::to_array<DirectiveRule>({
      {kProcess,
       "aof-load-truncated appenddirname appendfilename appendonly bind daemonize dbfilename dir "
       "include logfile "
       "pidfile port rename-command save supervised tls-port user"},
      {kRejected, "replicaof slaveof", "no one",
       "to copy data from a running server, use 'raftkv-cli migrate'; to add a node, use "
       "'raftkv-cli members add'"},
      {kRejected, "cluster-enabled", "no",
       "use --listen to serve cluster clients, and 'raftkv-cli shards' to create shards"},
      {kRejected, "sentinel", "",
       "failover is built in; use --sentinel_listen to serve Sentinel clients"},
      {kRejected, "min-replicas-to-write min-slaves-to-write", "0",
       "every write waits for a majority of the nodes; run three nodes instead"},
      {kRejected, "loadmodule", "",
       "JSON and Bloom filters are built in, and other modules cannot be loaded"},
      {kRejected, "acl-pubsub-default", "resetchannels",
       "add the rule allchannels to each user that needs it"},
      {kRejected, "client-default-resp", "2", "clients must send HELLO 3 to use RESP3"},
      {kRejected, "import-mode", "no",
       "use 'raftkv-cli import' or 'raftkv-cli migrate' to load data"},
      {kRejected, "locale-collate", "",
       "strings are always compared byte by byte; remove the directive"},
      {kRejected, "hash-seed", "",
       "all nodes of a cluster already have the same SCAN order; remove the directive"},
      {kRejected, "lua-enable-insecure-api lua-enable-deprecated-api", "no",
       "remove the calls of deprecated Lua functions from your scripts"},
      {kRejected, "stream-idmp-duration stream-idmp-maxsize", "100",
       "use XCFGSET to configure each stream"},
      {kRejected, "unixsocketgroup", "",
       "put the socket in a directory that has this group and the setgid bit"},
      {kRejected, "bind-source-addr", "", "choose the source address in the routing table"},
      {kRejected, "socket-mark-id", "0", "mark the packets with a firewall rule"},
      {kRejected, "rdma-port", "0", "use TCP or a Unix socket"},
      {kRejected, "tls-ca-cert-dir", "",
       "concatenate the certificates into one 'tls-ca-cert-file'"},
      {kRejected, "tls-key-file-pass", "",
       "decrypt the key with 'openssl pkey', and restrict access to its file"},
      {kIgnored,
       "active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us "
       "active-defrag-ignore-bytes active-defrag-max-scan-fields active-defrag-threshold-lower "
       "active-defrag-threshold-upper active-expire-effort activedefrag activerehashing "
       "always-show-logo aof-disable-auto-gc aof-load-broken aof-load-broken-max-size "
       "aof-load-corrupt-tail-max-size aof-rewrite-cpulist "
       "aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble "
       "aof_rewrite_cpulist appendfsync array-slice-size array-sparse-kmax array-sparse-kmin "
       "auto-aof-rewrite-min-size auto-aof-rewrite-percentage availability-zone bgsave-cpulist "
       "bgsave_cpulist bio-cpulist bio_cpulist cluster-allow-pubsubshard-when-down "
       "cluster-allow-reads-when-down cluster-allow-replica-migration cluster-announce-bus-port "
       "cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port "
       "cluster-announce-client-tls-port cluster-announce-hostname "
       "cluster-announce-human-nodename cluster-announce-ip cluster-announce-port "
       "cluster-announce-tls-port cluster-blacklist-ttl cluster-compatibility-sample-ratio "
       "cluster-config-file cluster-config-save-behavior cluster-databases "
       "cluster-link-sendbuf-limit cluster-manual-failover-timeout cluster-message-gossip-perc "
       "cluster-migration-barrier cluster-node-timeout cluster-port "
       "cluster-preferred-endpoint-type cluster-replica-no-failover "
       "cluster-replica-validity-factor cluster-require-full-coverage cluster-slave-no-failover "
       "cluster-slave-validity-factor cluster-slot-migration-handoff-max-lag-bytes "
       "cluster-slot-migration-log-max-len cluster-slot-migration-write-pause-timeout "
       "cluster-slot-stats-enabled commandlog-large-reply-max-len "
       "commandlog-large-request-max-len commandlog-reply-larger-than "
       "commandlog-request-larger-than crash-log-enabled crash-memcheck-enabled disable-thp "
       "dual-channel-replication-enabled dynamic-hz enable-module-command "
       "enable-protected-configs events-per-io-thread extended-redis-compatibility "
       "hash-max-listpack-entries hash-max-listpack-value hash-max-ziplist-entries "
       "hash-max-ziplist-value hide-user-data-from-log hll-sparse-max-bytes hz ignore-warnings "
       "io-threads-do-reads jemalloc-bg-thread key-memory-histograms lazyfree-lazy-eviction "
       "lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del "
       "lazyfree-lazy-user-flush list-compress-depth list-max-listpack-size "
       "list-max-ziplist-entries list-max-ziplist-size list-max-ziplist-value "
       "log-timestamp-format lookahead lua-replicate-commands masterauth masteruser "
       "max-new-connections-per-cycle max-new-tls-connections-per-cycle "
       "maxmemory-eviction-tenacity min-io-threads-avoid-copy-reply min-replicas-max-lag "
       "min-slaves-max-lag mptcp no-appendfsync-on-rewrite oom-score-adj oom-score-adj-values "
       "prefetch-batch-max-size primaryauth primaryuser proc-title-template "
       "propagation-error-behavior proto-max-bulk-len rdb-del-sync-files "
       "rdb-save-incremental-fsync "
       "rdb-version-check rdbchecksum rdbcompression rdma-bind rdma-completion-vector "
       "rdma-rx-size repl-backlog-size repl-backlog-ttl repl-disable-tcp-nodelay "
       "repl-diskless-load repl-diskless-sync repl-diskless-sync-delay "
       "repl-diskless-sync-max-replicas repl-mptcp repl-ping-replica-period "
       "repl-ping-slave-period repl-rdb-channel repl-timeout replica-announce-ip "
       "replica-announce-port "
       "replica-announced replica-full-sync-buffer-limit replica-ignore-disk-write-errors "
       "replica-ignore-maxmemory replica-lazy-flush replica-priority replica-read-only "
       "replica-serve-stale-data sanitize-dump-payload server-cpulist server_cpulist "
       "set-max-intset-entries set-max-listpack-entries set-max-listpack-value set-proc-title "
       "shutdown-on-sigint shutdown-on-sigterm shutdown-timeout slave-announce-ip "
       "slave-announce-port slave-ignore-maxmemory slave-lazy-flush slave-priority "
       "slave-read-only slave-serve-stale-data slot-migration-max-failover-repl-bytes "
       "slowlog-entry-max-argc slowlog-entry-max-string-len stop-writes-on-bgsave-error "
       "stream-node-max-bytes stream-node-max-entries syslog-enabled syslog-facility syslog-ident "
       "tcp-backlog "
       "tls-auto-reload-interval tls-client-cert-file tls-client-key-file "
       "tls-client-key-file-pass tls-cluster tls-dh-params-file tls-prefer-server-ciphers "
       "tls-replication tls-session-cache-size tls-session-cache-timeout tls-session-caching "
       "vset-force-single-threaded-execution zset-max-listpack-entries zset-max-listpack-value "
       "zset-max-ziplist-entries zset-max-ziplist-value"},
  });
}();

// Settings that need no SettingSpec::redis_name, because Redis has the same name.
constexpr std::string_view kCommonNames =
    "aclfile databases loglevel maxclients maxmemory requirepass timeout unixsocket unixsocketperm";
constexpr std::pair<std::string_view, std::string_view> kValkeyNames[] = {
    {"commandlog-execution-slower-than", "slowlog_log_slower_than"},
    {"commandlog-slow-execution-max-len", "slowlog_max_len"},
    {"log-format", "log_format"}};

bool lists_name(std::string_view names, std::string_view name) {
  return std::ranges::count(split_words(names, " "), name) != 0;
}

}  // namespace

std::optional<DirectiveRule> find_directive(std::string_view name) {
  constexpr auto kSetting = DirectiveRule::Outcome::kSetting;
  if (name.empty()) return std::nullopt;
  for (const DirectiveRule& rule : kDirectiveRules) {
    if (lists_name(rule.names, name)) return rule;
  }
  for (const SettingSpec& spec : setting_table()) {
    if (name == spec.redis_name || name == spec.redis_alias ||
        (name == spec.name && lists_name(kCommonNames, name))) {
      return DirectiveRule{kSetting, spec.name};
    }
  }
  for (const auto& [directive, setting] : kValkeyNames) {
    if (name == directive) return DirectiveRule{kSetting, setting};
  }
  for (const std::string_view setting : SharedSettingValues::names()) {
    if (name == setting) return DirectiveRule{kSetting, setting};
  }
  return std::nullopt;
}

std::string directives_markdown() {
  using enum DirectiveRule::Outcome;
  std::string text =
      "\n## Redis directives\n\n"
      "When RaftKV [replaces redis-server](../operating/replacing-redis.md), the per-node and "
      "cluster-wide settings above are honoured under their Redis names. The other directives "
      "have these outcomes:\n\n| directives | outcome |\n| --- | --- |\n";
  for (const DirectiveRule& rule : kDirectiveRules) {
    std::string outcome = rule.outcome == kProcess ? "honoured" : "ignored, and listed in the log";
    if (rule.outcome == kRejected) {
      outcome = fmt::format("rejected{}: {}",
                            rule.harmless.empty() ? "" : fmt::format(" unless `{}`", rule.harmless),
                            rule.advice);
    }
    text +=
        fmt::format("| `{}` | {} |\n", fmt::join(split_words(rule.names, " "), "`, `"), outcome);
  }
  return text;
}

}  // namespace raftkv::server
