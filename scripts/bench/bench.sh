#!/usr/bin/env bash
# The benchmarks. Without a command, it compares three nodes with one Valkey that syncs each write.
#
#   scripts/bench/bench.sh [COMMAND] [options] [-- server flags]
#
# --help lists the commands, and COMMAND --help their options. docs/reference/benchmarks.md has results.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

if [[ ! " $* " =~ \ (-h|--help|--saved)[\ =] ]]; then
  ensure_binaries >&2
  [[ -n "${RAFTKV_BUILD_DIR:-}" || "${RAFTKV_SKIP_BUILD:-0}" == 1 ]] || "$ROOT/scripts/bootstrap.sh" run test >&2
fi
exec_python scripts.bench.main "$@"
