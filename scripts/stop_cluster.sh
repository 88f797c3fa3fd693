#!/usr/bin/env bash
# Stops the cluster that scripts/start_cluster.sh has started. Its data stays.
#
#   scripts/stop_cluster.sh [--dir run] [--timeout 20]
#
#   --dir DIR      the folder of the cluster, or of one of its shards
#   --timeout S    a node that has not exited after this many seconds is killed
#
# A node that was started by hand with the data in DIR/nN/data is stopped, too. Other processes are left alone.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"

dir=run
timeout_s=20
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --dir | --timeout)
      (($# >= 2)) || die "$1 needs a value"
      case "$1" in
        --dir) dir="$2" ;;
        --timeout) timeout_s="$2" ;;
      esac
      shift 2
      ;;
    --dir=*) dir="${1#*=}"; shift ;;
    --timeout=*) timeout_s="${1#*=}"; shift ;;
    *) die "unknown argument '$1'; --help tells more" ;;
  esac
done
need_number --timeout "$timeout_s" 1 3600
dir="$(absolute "$dir")"
[[ -d "$dir" ]] || die "no cluster was ever started in $dir"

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
  say "No cluster runs in $dir."
  exit 0
fi
# Remember the present members for the next start.
learn_members "$dir" "${ports[@]}" || true

others=0
for home in "${!running[@]}"; do
  pid="${running[$home]}"
  if kill -TERM "$pid" 2>/dev/null || ! is_server "$pid"; then continue; fi
  say "$(basename "$home") (pid $pid) belongs to the user $(stat -c %U "/proc/$pid"), who can stop it."
  unset "running[$home]"
  others=$((others + 1))
done

killed=0
deadline=$((SECONDS + timeout_s))
for home in "${!running[@]}"; do
  pid="${running[$home]}"
  while is_server "$pid"; do
    if ((SECONDS >= deadline)); then
      say "$(basename "$home") did not end within $timeout_s s: killed (pid $pid)."
      kill -KILL "$pid" 2>/dev/null || true
      killed=$((killed + 1))
      deadline_kill=$((SECONDS + 10))
      while is_server "$pid" && ((SECONDS < deadline_kill)); do sleep 0.05; done
      break
    fi
    sleep 0.05
  done
  is_server "$pid" || rm -f "$home/server.pid"
done
say "Stopped ${#running[@]} node(s) in $dir; the data stays there."
((killed == 0 && others == 0))
