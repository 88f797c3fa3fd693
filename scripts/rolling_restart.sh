#!/usr/bin/env bash
# Restarts the nodes of a local cluster one at a time, followers first, to pick up a new binary or different flags.
# The cluster keeps serving clients throughout.
#
#   scripts/rolling_restart.sh [--dir run] [--timeout 60] [-- server flags]
#
#   --dir DIR      the cluster's directory, as passed to scripts/start_cluster.sh
#   --timeout S    give up on a node that makes no progress for this many seconds while it exits, loads or catches up
#   -- ...         flags appended to every server's current flags (if a flag is repeated, the last value wins)
#
# Each node is sent SIGTERM (a leader transfers leadership first) and restarted with the same flags. The script then waits
# until all nodes have loaded their data and applied the entries that the leader had committed. If a node does not come
# back, the script stops and leaves the other nodes running. Run it again to continue.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

dir=run
timeout_s=60
more_flags=()
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --dir | --timeout)
      (($# >= 2)) || die "$1 requires a value"
      case "$1" in
        --dir) dir="$2" ;;
        --timeout) timeout_s="$2" ;;
      esac
      shift 2
      ;;
    --dir=*) dir="${1#*=}"; shift ;;
    --timeout=*) timeout_s="${1#*=}"; shift ;;
    --) shift; more_flags=("$@"); break ;;
    *) die "unknown argument '$1' (put server flags after --); see --help" ;;
  esac
done
need_number --timeout "$timeout_s" 1 3600
dir="$(absolute "$dir")"
[[ -d "$dir" ]] || die "no cluster found: directory $dir does not exist"

mapfile -t shards < <(shard_dirs "$dir")
for shard in "${shards[@]}"; do
  say "$(basename "$shard"):"
  "$0" --dir "$shard" --timeout "$timeout_s" -- "${more_flags[@]}"
done
((${#shards[@]} == 0)) || exit 0

declare -A port_of=() # by folder
homes=()
while IFS= read -r home; do
  pid="$(server_of "$home")" || die "$(basename "$home") is not running; start it first (log: $home/server.log)"
  listen="$(flag_of "$pid" listen)"
  listen="${listen##*:}"
  [[ -n "$listen" ]] || die "$(basename "$home") was not started by scripts/start_cluster.sh (no --listen=host:port)"
  port_of["$home"]="$listen"
  mapfile -d '' -t flags <"/proc/$pid/cmdline"
  use_password "${flags[@]}"
  use_tls "${flags[@]}"
  homes+=("$home")
done < <(node_dirs "$dir")
((${#homes[@]})) || die "no nodes found in $dir"
use_password "${more_flags[@]}"

leader_port() {
  local home
  for home in "${homes[@]}"; do
    if [[ "$(info_field "${port_of[$home]}" raft_role)" == leader ]]; then
      printf '%s\n' "${port_of[$home]}"
      return 0
    fi
  done
  return 1
}

# Do all nodes serve, and have they applied the entries up to $goal? Sets $goal to the leader's commit index if it is
# empty, and $pending to the folders of the nodes that are not ready.
all_caught_up() {
  local home port
  if [[ -z "$goal" ]] && port="$(leader_port)"; then goal="$(info_field "$port" raft_commit_index)"; fi
  pending=()
  for home in "${homes[@]}"; do
    port="${port_of[$home]}"
    [[ -n "$goal" && "$(info_field "$port" raft_applied_index)" -ge "$goal" ]] && node_serves "$port" || pending+=("$home")
  done
  ((${#pending[@]} == 0))
}
pending_progress() {
  local home
  for home in "${pending[@]}"; do node_progress "$(server_of "$home")" "${port_of[$home]}" "$goal"; done
}
wait_for_all() {
  goal=""
  wait_until "$timeout_s" all_caught_up pending_progress
}

# For scripts/start_cluster.sh. Called when a node has come back, so that a wrong flag is not kept.
remembered=false
remember_flags() {
  if $remembered || ((${#more_flags[@]} == 0)); then return 0; fi
  printf '%s\0' "${more_flags[@]}" >>"$dir/flags"
  remembered=true
}

restart() {
  local home="$1" name pid port
  local -a command
  name="$(basename "$home")"
  port="${port_of[$home]}"
  pid="$(server_of "$home")" || die "$name exited unexpectedly; see $home/server.log"
  mapfile -d '' -t command <"/proc/$pid/cmdline"
  # Start the binary at the same path: it may be a new one by now.
  command[0]="$(build_dir)/raftkv-server"
  [[ -x "${command[0]}" ]] || die "${command[0]} is missing; run scripts/build.sh, or set RAFTKV_BUILD_DIR"
  kill -TERM "$pid"
  wait_until "$timeout_s" has_exited io_progress "$pid" || die "$name (pid $pid) has not exited, and made no progress for $timeout_s s"
  setsid "${command[@]}" "${more_flags[@]}" </dev/null >>"$home/server.log" 2>&1 &
  printf '%s\n' "$!" >"$home/server.pid"
  if ! wait_for_all; then
    tail -n 5 "${pending[0]}/server.log" >&2
    die "${pending[*]##*/} did not catch up after the restart of $name: no progress for $timeout_s s; see ${pending[0]}/server.log"
  fi
  remember_flags
  say "$name is back up (port $port, index $goal)"
}

goal=""
all_caught_up || say "Waiting for all nodes to serve clients."
wait_for_all ||
  die "not all nodes are serving clients; check raftkv-cli status. If a node was removed from the cluster, stop it and \
delete its directory"
first_leader="$(leader_port)"
last=""
for home in "${homes[@]}"; do
  if [[ "${port_of[$home]}" == "$first_leader" ]]; then
    last="$home"
  else
    restart "$home"
  fi
done
[[ -z "$last" ]] || restart "$last"
say "Restarted $(plural "${#homes[@]}" node)."
