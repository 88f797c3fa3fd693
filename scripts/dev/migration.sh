#!/usr/bin/env bash
# Migrates a stock Redis or Valkey under concurrent writes, while the leader, raftkv-cli and the link to the source fail.
#
#   scripts/dev/migration.sh [--source PROGRAM] [--keys N] [--large_mb N] [--cluster] [--no_psync] [--speed]
#   scripts/dev/migration.sh writes [--source PROGRAM] [--commands N] [--seed N]
#   scripts/dev/migration.sh resharded [--source PROGRAM] [--runs N] [--seed N]
#
#   --source PROGRAM  the source server; default: Debian's Redis. scripts/dev/newer_servers.sh installs newer ones
#   --keys N          keys of all types; default: 1000000
#   --large_mb N      the size of the largest key; default: 200
#   --cluster         the source is a Redis Cluster with three primaries
#   --no_psync        the source forbids PSYNC
#   --speed           no writers and no faults: compare the time of the copy with the full sync of a stock replica
#
# It passes if compare finds no difference, all counters are exact, and the writers pause for less than a second.
#
# "writes" sends N writes (default: 1000000) that are generated from the source's COMMAND DOCS, and restarts raftkv-cli
# once. It passes if only keys of other types are skipped, and neither compare nor its own comparison finds a difference.
#
# "resharded" migrates N times (default: 30) from a Redis Cluster whose resharding was interrupted at a random step. It
# passes if each copy equals what redis-cli -c reads, if need be after the steps that the refusals name. The runs have
# consecutive seeds, and an odd seed migrates into two shards.
#
# RAFTKV_BUILD_DIR=DIR uses the programs of another build.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
ensure_binaries
export RAFTKV_BUILD_DIR
RAFTKV_BUILD_DIR="$(build_dir)"
if [[ "${1:-}" == writes || "${1:-}" == resharded ]]; then
  exec_python "tests.chaos.migration_$1" "${@:2}"
fi
exec_python tests.chaos.migration "$@"
