#!/usr/bin/env bash
# Stops a cluster started by scripts/start_cluster.sh. The data is kept.
#
#   scripts/stop_cluster.sh [--dir run] [--timeout 20]
#
#   --dir DIR      the directory of the cluster, or of one of its shards
#   --timeout S    kill a node that neither exits nor makes progress for this many seconds
#
# Also stops any node that was started manually with its data in DIR/nN/data. Other processes are left alone.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"

dir=run
timeout_s=20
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
    *) die "unknown argument '$1'; see --help" ;;
  esac
done
need_number --timeout "$timeout_s" 1 3600
dir="$(absolute "$dir")"
[[ -d "$dir" ]] || die "no cluster found: directory $dir does not exist"

mapfile -t shards < <(shard_dirs "$dir")
if ((${#shards[@]})); then
  code=0
  for shard in "${shards[@]}"; do "$0" --dir "$shard" --timeout "$timeout_s" || code=1; done
  exit "$code"
fi

declare -A running=()
ports=()
while IFS= read -r home; do
  if ! pid="$(server_of "$home")"; then
    rm -f "$home/server.pid" 2>/dev/null || true
    continue
  fi
  running["$home"]="$pid"
  mapfile -d '' -t flags <"/proc/$pid/cmdline"
  use_password "${flags[@]}"
  use_tls "${flags[@]}"
  listen="$(flag_of "$pid" listen)"
  ports+=("${listen##*:}")
done < <(node_dirs "$dir")
if ((${#running[@]} == 0)); then
  say "No cluster is running in $dir."
  exit 0
fi
# Remember the present members for the next start.
learn_members "$dir" "${ports[@]}" || true

others=0
for home in "${!running[@]}"; do
  pid="${running[$home]}"
  if kill -TERM "$pid" 2>/dev/null || ! is_server "$pid"; then continue; fi
  say "Could not stop $(basename "$home") (pid $pid): the process belongs to user $(stat -c %U "/proc/$pid")."
  unset "running[$home]"
  others=$((others + 1))
done

all_exited() { for pid; do has_exited "$pid" || return 1; done; }
all_progress() { for pid; do io_progress "$pid"; done; }
wait_until "$timeout_s" all_exited all_progress "${running[@]}" || true

killed=0
for home in "${!running[@]}"; do
  pid="${running[$home]}"
  if ! has_exited "$pid"; then
    say "$(basename "$home") made no progress for $timeout_s s and was killed (pid $pid)."
    kill -KILL "$pid" 2>/dev/null || true
    killed=$((killed + 1))
    wait_until 10 has_exited io_progress "$pid" || true
  fi
  is_server "$pid" || rm -f "$home/server.pid"
done
say "Stopped $(plural "${#running[@]}" node) in $dir; the data was kept."
((killed == 0 && others == 0))
