#!/usr/bin/env bash
# Demonstrates a cluster: writes and reads a key, runs a batch of writes, compacts the logs, and compares the nodes.
#
#   scripts/demo.sh [--dir run] [--nodes 5] [--port 7001] [-- server flags]
#
#   -- ...      flags passed to every server.
#
# Uses the cluster running in DIR. If there is none, starts a cluster there and stops it afterwards.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

dir=run
nodes=5
port=7001
server_flags=()
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --dir | --nodes | --port)
      (($# >= 2)) || die "$1 requires a value"
      case "$1" in
        --dir) dir="$2" ;;
        --nodes) nodes="$2" ;;
        --port) port="$2" ;;
      esac
      shift 2
      ;;
    --dir=*) dir="${1#*=}"; shift ;;
    --nodes=*) nodes="${1#*=}"; shift ;;
    --port=*) port="${1#*=}"; shift ;;
    --) shift; server_flags=("$@"); break ;;
    *) die "unknown argument '$1' (put server flags after --); see --help" ;;
  esac
done
dir="$(absolute "$dir")"
[[ -z "$(shard_dirs "$dir")" ]] || die "$dir contains a cluster with several shards; use a different --dir and --port"

if cluster_runs "$dir"; then
  ((${#server_flags[@]} == 0)) ||
    die "cannot apply server flags: a cluster is already running in $dir; stop it with scripts/stop_cluster.sh --dir $dir"
  ensure_binaries
else
  trap '"$ROOT/scripts/stop_cluster.sh" --dir "$dir"' EXIT
  "$ROOT/scripts/start_cluster.sh" --nodes "$nodes" --port "$port" --dir "$dir" \
    -- "${server_flags[@]}" >/dev/null
fi
while IFS= read -r home; do
  pid="$(server_of "$home")" || continue
  mapfile -d '' -t flags <"/proc/$pid/cmdline"
  use_password "${flags[@]}"
  use_tls "${flags[@]}"
done < <(node_dirs "$dir")
cluster_nodes="$(<"$dir/addresses")"
cli="$(build_dir)/raftkv-cli"

# Prints a command as a reader would type it, then runs it.
show() {
  printf '\n$ raftkv-cli'
  printf ' %s' "$@"
  printf '\n'
  "$cli" "$1" --nodes "$cluster_nodes" "${@:2}"
}

say "A cluster of Redis-compatible servers, replicated with Raft: $cluster_nodes"
show put --key user:1 --value active
show get --key user:1
# With one client, each write is a separate log entry.
show bench --n 50 --clients 1

ports=()
for address in ${cluster_nodes//,/ }; do
  if node_answers "${address##*:}"; then ports+=("${address##*:}"); fi
done
committed="$(for port in "${ports[@]}"; do info_field "$port" raft_commit_index; done | sort -n | tail -n 1)"

# await_index PORT FIELD: waits until that index includes all of the writes above.
await_index() {
  local deadline=$((SECONDS + 120))
  until [[ "$(info_field "$1" "$2")" -ge "$committed" ]]; do
    ((SECONDS < deadline)) || die "$2 of the node at port $1 did not reach $committed; run 'raftkv-cli doctor'"
    sleep 0.05
  done
}
log_range() { say "$(info_field "$1" raft_first_index)-$(info_field "$1" raft_last_index)"; }
row() { printf '%-6s%-10s%-9s%-12s%-10s%s\n' "$@"; }

for port in "${ports[@]}"; do await_index "$port" raft_applied_index; done
say ""
say "Each node has applied these writes. BGSAVE now makes it take a snapshot and compact its log:"
say ""
row node role applied "log before" snapshot "log after"
patience=$((SECONDS + 20))
for port in "${ports[@]}"; do
  before="$(log_range "$port")"
  reply="$(resp_line "$port" "BGSAVE SCHEDULE")"
  [[ "$reply" == +* ]] || die "the node at port $port could not take a snapshot: ${reply#-}"
  await_index "$port" raft_snapshot_index
  # The log is compacted in the background, or not at all if a backup or --log_tail_entries retains it.
  while [[ "$(log_range "$port")" == "${before%-*}"-* ]] && ((SECONDS < patience)); do sleep 0.05; done
  row "n$(info_field "$port" raft_node_id)" "$(info_field "$port" raft_role)" "$(info_field "$port" raft_applied_index)" \
    "$before" "$(info_field "$port" raft_snapshot_index)" "$(log_range "$port")"
done
