#!/usr/bin/env bash
# Installs missing packages, builds what the selected tests need, and runs them.
#
#   scripts/test.sh [TIER ...] [NAME ...] [BUILD ...] [-- pytest arguments]
#   scripts/test.sh --release [--help]
#
# Each case belongs to one tier:
#   --quick           the default without NAME: Raft, the protocol, the log store, the simulator, and real clusters
#                     for the guarantees, examples and features in the README
#   --ci              all other unit tests and functional cases. Some need root, npm or micromamba
#   --timing          the cases that assert elapsed time. They run one at a time, and need an idle machine
#   --release         the release checks, which take hours: campaigns, sanitizers, mutants, packages, upgrades.
#                     --release --gate runs those that every release must pass
#   --long            only the test cases among the release checks
#
#   NAME              only the tests that have NAME in the path of their file: hash, server/peer, failover, unit. Any
#                     other name is looked up in the source paths, and selects that module's tests: executor,
#                     server/replica/write/gates.cc. Without a tier, long cases run only if no others match
#
# Builds other than build/:
#   --dev             the build that compiles fastest (build-dev/). Timing cases may fail there
#   --pgo             the released build, with profile-guided optimization (build-pgo/)
#   --asan, --tsan    with AddressSanitizer and UBSan; with ThreadSanitizer
#   --coverage        with counters of executed lines, for scripts/dev/coverage.sh
#
# Environment:
#   RAFTKV_TIME_FACTOR=N             multiplies the time limits of the Python tests, for a slow machine
#   RAFTKV_REQUIRE_PREREQUISITES=1   a case that lacks a prerequisite fails instead of being skipped
#
# The summary lists each skipped and each failed case, followed by the line 'N passed, N failed, N skipped'.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

if [[ "${1:-}" != --release && " $* " =~ \ (-h|--help)\  ]]; then
  usage
  exit 0
fi
"$ROOT/scripts/bootstrap.sh" build run test
[[ "${1:-}" != --release ]] || exec_python scripts.dev.release_checks "${@:2}"
exec_python scripts.dev.run_tests "$@"
