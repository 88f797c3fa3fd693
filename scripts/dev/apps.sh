#!/usr/bin/env bash
# Runs unmodified applications for Redis on a cluster of three nodes. During each one, the leader is killed.
#
#   scripts/dev/apps.sh [--sidecar | --port PORT] [name ...] [-- server flags]
#
#   name            only these scenarios, e.g. bullmq celery; default: all. An unknown name prints the list
#   --sidecar       connect through the sidecar proxy. No call may fail then, and no job may be lost or repeated
#   --port PORT     use a server that runs on this machine already, such as a stock Redis, instead of the
#                   cluster. All its keys are deleted, and its connections are closed
#   -- ...          flags for every server
#
# Installs the applications: some as Debian packages, others from npm into the build folder, in the versions of
# tests/compat/apps/node/package-lock.json. Exit code 1 if a scenario failed. The output of the scenarios is in
# integration/apps/*.log in the build folder.
# RAFTKV_BUILD_DIR=DIR uses the programs of another build; with RAFTKV_SKIP_BUILD=1 build/ is used as it is.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
ensure_binaries
"$ROOT/scripts/bootstrap.sh" apps
export RAFTKV_BUILD_DIR
RAFTKV_BUILD_DIR="$(build_dir)"
exec_python tests.compat.apps.apps "$@"
