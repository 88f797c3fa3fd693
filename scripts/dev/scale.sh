#!/usr/bin/env bash
# Runs everyday operations on gigabytes of data. Fails if a key is lost or evicted, a write is rejected, or an unplanned
# election occurs. Lists each write that waits for over 2 s. It uses the default timeouts, so the machine must be idle.
#
#   scripts/dev/scale.sh cluster|single [--gigabytes G] [--phases NAME...] [--dir DIR] [-- server flags]
#   scripts/dev/scale.sh cache [--memory GIB] [--percent P] [--phases NAME...] [--dir DIR] [-- server flags]
#
#   cluster            three nodes with mixed data, at 90% of maxmemory and under a steady load
#   cache              three full caches in control groups, which the kernel must not kill; needs root
#   single             one node imports a dump of strings, and restarts
#   --gigabytes G      the size of the dataset in memory; default: 1.5 for cluster, 10 for single
#   --memory GIB       the memory of each cache; default: 1
#   --percent P        its maxmemory, in percent of that; default: 70
#   --phases NAME...   only some phases of cluster: rolling_restart, leader_crash, follower_snapshot, replace,
#                      backup_restore, flush_refill; or of cache: drift, bursts, hostile, snapshots, backup,
#                      follower_snapshot, leader_crash, rolling_restart, flush_refill
#   --dir DIR          the folder for the logs, and for the data, which is kept after a failure; default: in the build folder
#
# The last line is PASS or FAIL, and the exit code 0 or 1. docs/internals/scale.md has the rules.
# RAFTKV_BUILD_DIR=DIR uses the programs of another build; with RAFTKV_SKIP_BUILD=1 build/ is used as it is.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case " $* " in
  *" -h "* | *" --help "*) usage; exit 0 ;;
esac
ensure_binaries
exec_python tests.scale.campaign "$@"
