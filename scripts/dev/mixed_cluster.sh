#!/usr/bin/env bash
# Checks that builds for different systems and processors can share one cluster, its backup and its data directories.
#
#   scripts/dev/mixed_cluster.sh BUILD BUILD [BUILD ...] [--seed N] [--rounds N]
#
#   BUILD        a directory with the programs raftkv-server and raftkv-cli, which may be scripts that exec an emulator
#   --seed N     the seed of the random writes; default: a random one
#   --rounds N   how many rounds of writes of all types each leader gets; default: 2
#
# All time limits are multiplied by RAFTKV_TIME_FACTOR, which is 10 by default.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:--h}" in
  -h | --help) usage; exit 0 ;;
esac
# The first build's raftkv-cli takes the backup.
export RAFTKV_BUILD_DIR="$1" RAFTKV_TIME_FACTOR="${RAFTKV_TIME_FACTOR:-10}"
export RAFTKV_TEST_DIR="${RAFTKV_TEST_DIR:-$ROOT/build/integration}" PATH="$1:$PATH"
exec_python tests.harness.mixed_cluster "$@"
