#!/usr/bin/env bash
# Restarts the nodes of a local cluster one at a time, followers first, to pick up a new binary or different flags.
# The cluster keeps serving clients throughout.
#
#   scripts/rolling_restart.sh [--dir run] [--timeout 60] [-- server flags]
#
#   --dir DIR      the cluster's directory, as passed to scripts/start_cluster.sh
#   --timeout S    seconds to wait for a node to exit, and again for it to start and catch up
#   -- ...         flags appended to every server's current flags (if a flag is repeated, the last value wins)
#
# Each node is sent SIGTERM (a leader transfers leadership first) and restarted with the same flags. The script then waits
# until the node has applied the entries that the leader had committed. If a node does not come back, the script stops
# and leaves the other nodes running. Run it again to continue.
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

# wait_until SECONDS COMMAND...
wait_until() {
  local deadline=$((SECONDS + $1))
  shift
  until "$@"; do
    ((SECONDS < deadline)) || return 1
    sleep 0.1
  done
}
all_serve() {
  local home
  for home in "${homes[@]}"; do
    node_answers "${port_of[$home]}" && node_knows_leader "${port_of[$home]}" || return 1
  done
  leader_port >/dev/null
}
has_ended() { ! is_server "$1"; }
# Has the node applied the entries that its leader had committed at the first call?
caught_up() {
  local leader applied
  if [[ -z "${goal:-}" ]]; then
    leader="$(leader_port)" || return 1
    goal="$(info_field "$leader" raft_commit_index)"
    [[ -n "$goal" ]] || return 1
  fi
  applied="$(info_field "$1" raft_applied_index)"
  [[ -n "$applied" ]] && ((applied >= goal)) && node_knows_leader "$1"
}

# For scripts/start_cluster.sh. Called when a node has come back, so that a wrong flag is not kept.
remembered=false
remember_flags() {
  if $remembered || ((${#more_flags[@]} == 0)); then return 0; fi
  printf '%s\0' "${more_flags[@]}" >>"$dir/flags"
  remembered=true
}

restart() {
  local home="$1" name pid port goal=""
  local -a command
  name="$(basename "$home")"
  port="${port_of[$home]}"
  wait_until "$timeout_s" all_serve ||
    die "not all nodes are serving clients, so it is not safe to stop $name; check raftkv-cli status"
  pid="$(server_of "$home")" || die "$name exited unexpectedly; see $home/server.log"
  mapfile -d '' -t command <"/proc/$pid/cmdline"
  # Start the binary at the same path: it may be a new one by now.
  command[0]="$(build_dir)/raftkv-server"
  [[ -x "${command[0]}" ]] || die "${command[0]} is missing; run scripts/build.sh, or set RAFTKV_BUILD_DIR"
  kill -TERM "$pid"
  wait_until "$timeout_s" has_ended "$pid" || die "$name (pid $pid) did not exit within $timeout_s s"
  setsid "${command[@]}" "${more_flags[@]}" </dev/null >>"$home/server.log" 2>&1 &
  printf '%s\n' "$!" >"$home/server.pid"
  if ! wait_until "$timeout_s" caught_up "$port"; then
    tail -n 5 "$home/server.log" >&2
    die "$name did not restart and catch up within $timeout_s s; see $home/server.log"
  fi
  remember_flags
  say "$name is back up (port $port, index $goal)"
}

all_serve || say "Waiting up to $timeout_s s for all nodes to serve clients."
wait_until "$timeout_s" all_serve ||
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
