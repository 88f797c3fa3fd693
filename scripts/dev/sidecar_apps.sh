#!/usr/bin/env bash
# Runs Celery, socket.io, NestJS microservices, arq and portalocker with their default options behind two sidecar
# proxies, with TLS to the nodes. They must see no error, loss or repetition while the leader keeps changing.
#
#   scripts/dev/sidecar_apps.sh [--rounds N] [--restarts N]
#
#   --rounds N      how many transfers, crashes and freezes of the leader there are (10 of each)
#   --restarts N    how many rolling restarts follow (3)
#
# Needs micromamba. Installs the applications from npm and conda-forge into the build folder. Their output is in
# integration/sidecar_apps/*.log there. Exit code 1 if an application failed.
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
exec_python tests.compat.sidecar_apps.failovers "$@"
