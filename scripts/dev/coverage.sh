#!/usr/bin/env bash
# Shows which lines of the server and the client the tests never execute.
#
#   scripts/dev/coverage.sh [NAME ...]
#
#   NAME   only these tests, as for scripts/test.sh; default: the tiers --quick and --ci
#
# Prints the share of executed lines for each folder. build-coverage/lines/ has each file with its counts.
# Code that is in none of the built programs is not counted. The exit code is that of the tests.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  -*) die "unknown argument '$1'; see --help" ;;
esac
(($#)) || set -- --quick --ci
"$ROOT/scripts/bootstrap.sh" coverage

cd "$ROOT"
dir="$ROOT/build-coverage"
rm -rf "$dir/counts" "$dir/lines"
# Tests end most servers with SIGKILL, and gcov would lose their counts. With %c, clang's are in a mapped file.
status=0
LLVM_PROFILE_FILE="$dir/counts/%m%c.profraw" scripts/test.sh --coverage "$@" || status=$?
[[ -d "$dir/counts" ]] || die "no test has run"

llvm-profdata-22 merge --sparse "$dir"/counts/*.profraw -o "$dir/counts/all"
mapfile -t report < <(find "$dir" -type f -executable \( -name 'raftkv-*' -o -name '*_test' \) -printf '--object=%p\n')
report+=(--instr-profile="$dir/counts/all" --sources base raft resp storage server client)
llvm-cov-22 show --show-instantiations=false --output-dir="$dir/lines" "${report[@]}"
llvm-cov-22 export --format=lcov --summary-only "${report[@]}" | awk -F: -v root="$ROOT/" '
  $1 == "SF" { folder = substr($2, length(root) + 1); sub(/\/[^\/]*$/, "", folder) }
  $1 == "LF" { lines[folder] += $2; lines["total"] += $2 }
  $1 == "LH" { executed[folder] += $2; executed["total"] += $2 }
  END { for (f in lines) if (lines[f]) printf "%-36s %5.1f %% of %6d lines\n", f, 100 * executed[f] / lines[f], lines[f] }' |
  sort
exit "$status"
