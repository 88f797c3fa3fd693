#!/usr/bin/env bash
# Compares the speed of RaftKV with a stock Redis that syncs each write. They run in turn, on the same disk.
#
#   scripts/bench/bench.sh [--nodes 1,3,5] [--rounds 3] [--seconds 5] [--points c1,c50,c50P16,c256P32]
#                    [--tests set,get] [--read-mode read_index] [--dir FOLDER] [--json FILE]
#                    [--no-redis] [-- server flags]
#
#   --nodes LIST     cluster sizes
#   --rounds N       a round is Redis, then RaftKV, each with a new data folder; the ratio is computed for
#                    each round
#   --seconds S      the least duration of one measurement
#   --points LIST    clients and pipeline: c50P16 means 50 clients that each send 16 commands at once
#   --dir FOLDER     the folder for the data, on a real disk, not on tmpfs; default: the build folder
#   --json FILE      also write the figures as JSON; "-": to stdout instead of the table
#   --no-redis       only RaftKV
#
# The load is redis-benchmark -d 64 -r 1000000. Writes a Markdown table to stdout. With the defaults it
# takes about 20 minutes; "--rounds 1 --seconds 1 --nodes 3" gives a first look in one.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

for argument in "$@"; do
  case "$argument" in
    --) break ;;
    -h | --help) usage; exit 0 ;;
  esac
done
ensure_binaries
[[ -n "${RAFTKV_BUILD_DIR:-}" || "${RAFTKV_SKIP_BUILD:-0}" == 1 ]] || "$ROOT/scripts/bootstrap.sh" run test
export RAFTKV_BUILD_DIR
RAFTKV_BUILD_DIR="$(build_dir)"
exec /usr/bin/python3 -B "$ROOT/scripts/bench/bench.py" "$@"
