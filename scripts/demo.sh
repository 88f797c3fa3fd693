#!/usr/bin/env bash
# Demonstrates a cluster: shows its status, writes and reads a key, runs a batch of writes, and compares the nodes' state.
#
#   scripts/demo.sh [--dir run] [--nodes 5] [--port 7001] [-- server flags]
#
#   -- ...      flags passed to every server. With -- --snapshot_entries=30 and an empty DIR, each node takes a
#               snapshot at exactly its 30th log entry, as the last lines of the output show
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
show status
show put --key user:1 --value active
show get --key user:1
# With one client, each write is a separate log entry. In total there are fewer than 60 entries, so with
# --snapshot_entries=30 there is exactly one snapshot, the same in every run.
show bench --n 50 --clients 1
# Followers learn the commit index with the next heartbeat, and take their own snapshots.
one_state() {
  local status
  status="$("$cli" status --long --nodes "$cluster_nodes")" || return 1
  [[ "$(grep -E '^  (applied|snapshot)_index: ' <<<"$status" | sort -u | wc -l)" == 2 ]] &&
    ! grep -q '^  raft_snapshot_in_progress: 1' <<<"$status"
}
deadline=$((SECONDS + 10))
until one_state || ((SECONDS >= deadline)); do sleep 0.05; done
say ""
say "Every node has the same state:"
show status
fields='\b(node|role|applied_index|snapshot_index|keys): .*'
printf "\n\$ raftkv-cli status --long | grep -oE '%s'\n" "$fields"
"$cli" status --long --nodes "$cluster_nodes" | grep -oE "$fields"
