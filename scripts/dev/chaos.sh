#!/usr/bin/env bash
# Runs a cluster of real processes under load, injects faults, and then checks the replies that clients got.
#
#   scripts/dev/chaos.sh [--minutes M] [--nodes 5] [--faults LIST] [--seed S] [--dir DIR] [--netns]
#                    [--eviction] [--secure] [--backup] [--shards] [--sidecar] [--no_witness] [--tsan] [--keep] [-- server flags]
#
#   --minutes M     minutes of load with faults; default 2
#   --faults LIST   some of kill,terminate,pause,partition,slow,disk,slow_disk,members,clock,transfer,rolling;
#                   default all. disk needs root
#   --seed S        the same seed gives the same faults; default: a random one, which is printed
#   --dir DIR       the folder for histories, logs and the report; default: a new one in the build folder
#   --netns         run each node in its own network namespace, and lose, delay, reorder and repeat packets,
#                   instead of connecting the nodes through a proxy; needs root
#   --eviction      a small maxmemory, so that keys are evicted all the time, but never a lock
#   --secure        clients need TLS, and a user with key patterns
#   --backup        an archiver runs, and 20 restores must have the digests that the cluster had
#   --shards        shards of three nodes are added, rebalanced and removed meanwhile. The faults are then
#                   kill,pause,partition,slow,transfer,rolling,mover,mover_apart,apart,password,replace,backup
#   --sidecar       clients connect through sidecar proxies. An error, a lost connection or a repeated write fails the run
#   --no_witness    no change streams; by default they report all keys, and are compared with the history
#   --tsan          build and run the programs with ThreadSanitizer; the servers use I/O threads
#   --upgrade_from P  begin with the server P, and upgrade from it: see upgrade.sh
#   --keep          keep that folder also after a PASS
#   -- ...          flags for every server, e.g. -- --read_mode=lease
#
# The last line is PASS or FAIL, and the exit code 0 or 1. docs/internals/chaos.md explains how to read a failure.
# RAFTKV_BUILD_DIR=DIR uses the programs of another build; with RAFTKV_SKIP_BUILD=1 build/ is used as it is.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

preset=release
old_server=""
options=()
while (($#)); do
  case "$1" in
    --) break ;;
    -h | --help) usage; exit 0 ;;
    --tsan) preset=tsan ;;
    --upgrade_from) old_server="${2:-}"; options+=("$1") ;;
    --upgrade_from=*) old_server="${1#*=}"; options+=("$1") ;;
    *) options+=("$1") ;;
  esac
  shift
done
if [[ -z "${RAFTKV_BUILD_DIR:-}" && "${RAFTKV_SKIP_BUILD:-0}" != 1 ]]; then
  "$ROOT/scripts/bootstrap.sh" build run test ci
  "$ROOT/scripts/build.sh" "$preset" raftkv-{server,server-next,cli,cli-next,check} chaos_{proxy,router,client,clock,disk,redirect}
fi
if [[ "$preset" == tsan ]]; then
  : "${RAFTKV_BUILD_DIR:=$ROOT/build-tsan}"
  export RAFTKV_TIME_FACTOR=10 RAFTKV_TEST_ALWAYS_IO_THREADS=1 TSAN_OPTIONS="suppressions=$ROOT/tests/tsan.supp"
fi
export RAFTKV_BUILD_DIR
RAFTKV_BUILD_DIR="$(build_dir)"
ensure_binaries
cluster_version() { "$1" --version | grep -o 'cluster version [0-9]*'; }
if [[ -n "$old_server" && "$(cluster_version "$old_server")" == "$(cluster_version "$RAFTKV_BUILD_DIR/raftkv-server")" ]]; then
  say "Both releases have the same cluster version, so the upgrade goes to raftkv-server-next"
  export RAFTKV_RELEASE=next
fi
exec_python tests.chaos.chaos "${options[@]}" "$@"
