#!/usr/bin/env bash
# Installs missing packages, builds, and runs the tests.
#
#   scripts/test.sh [NAME ...] [--full | --extra] [--dev] [--pgo] [--asan] [--tsan] [--coverage]
#
#   (nothing)         unit, log store and simulator tests, the rules for the source tree, and the integration tests,
#                     with real processes. Needs no other server than Debian's Redis
#   NAME              builds and runs only the tests that have NAME in the path of their file:
#                     hash, server/peer, failover, unit. Any other name is looked up in the source paths, and
#                     selects that module's tests: executor, server/replica/write/gates.cc
#   --full            also the long tests, those that need a browser, Node.js or Prometheus, and each fuzz target
#                     for 10 seconds
#   --extra           only what --full adds, without the longest tests and the fuzz targets; .ci/run uses it
#   --dev             in the build that compiles fastest (build-dev/). Tests of speed may fail there
#   --pgo             in the build that is released, which is optimized by a profile (build-pgo/)
#   --asan, --tsan    with AddressSanitizer + UBSan; with ThreadSanitizer. Each takes an hour or more on two cores
#   --coverage        with counters of executed lines, for scripts/dev/coverage.sh
#
# At the end it prints the failed tests with their assertions, and the line 'N passed, N failed'.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

presets=()
names=()
level=usual
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --full | --extra) level="${1#--}" ;;
    --dev | --pgo | --asan | --tsan | --coverage) presets+=("${1#--}") ;;
    -*) die "unknown argument '$1'; see --help" ;;
    *) names+=("$1") ;;
  esac
  shift
done
((${#presets[@]})) || presets=(release)

"$ROOT/scripts/bootstrap.sh" build run test
targets=()
selection=()
if ((${#names[@]})); then
  [[ "$level" == usual ]] || die "give either names or --$level"
  selected="$(python3 "$ROOT/scripts/dev/select_tests.py" "${names[@]}")"
  { read -ra targets; read -r pattern; read -r GTEST_FILTER; } <<<"$selected"
  export GTEST_FILTER
  selection=(-R "$pattern")
elif [[ "$level" == usual ]]; then
  selection=(-LE 'full|long')
elif [[ "$level" == extra ]]; then
  selection=(-L 'full|long' -LE nightly)
fi

passed=0
failed=0
notes="$(mktemp -d)"
trap 'rm -rf "$notes"' EXIT
: >"$notes/failures"
# run_tests PRESET: the tests of one build; adds to passed and failed.
run_tests() {
  local preset="$1" total bad skipped
  local log="$notes/$preset.log" junit="$notes/$preset.xml"
  # Tests that assert a time still run alone (RUN_SERIAL).
  local arguments=(--preset "$preset" --no-tests=error -j "$(nproc)" "${selection[@]}"
    --output-junit "$junit" --test-output-truncation middle)
  say "== $preset: build"
  "$ROOT/scripts/build.sh" "$preset" "${targets[@]}"
  if [[ "$level" != usual || ${#names[@]} != 0 ]] &&
    ! (cd "$ROOT" && ctest --preset "$preset" -N -L full "${selection[@]}") | grep -q '^Total Tests: 0$'; then
    "$ROOT/scripts/bootstrap.sh" full
  fi
  say "== $preset: tests"
  (cd "$ROOT" && ctest "${arguments[@]}" 2>&1) | tee "$log" || true
  if ! read -r bad total < <(sed -nE \
    's/^[0-9]+% tests passed, ([0-9]+) tests? failed out of ([0-9]+).*/\1 \2/p' "$log"); then
    say "$preset: ctest ran no test"
    bad=1
    total=1
  fi
  if ((bad)); then
    say "== $preset:" >>"$notes/failures"
    python3 "$ROOT/scripts/dev/failures.py" "$log" "$junit" >>"$notes/failures" || tail -n 40 "$log" >>"$notes/failures"
  fi
  skipped="$(grep -cF '***Skipped' "$log" || true)"
  ((skipped == 0)) || say "$preset: $skipped skipped; the list above names them" >>"$notes/failures"
  passed=$((passed + total - bad - skipped))
  failed=$((failed + bad))
}

for preset in "${presets[@]}"; do
  run_tests "$preset"
done
if [[ "$level" == full ]]; then
  say "== fuzz"
  if "$ROOT/scripts/dev/fuzz.sh" 10 2>&1 | tee "$notes/fuzz.log"; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    { say "== fuzz:"; tail -n 40 "$notes/fuzz.log"; } >>"$notes/failures"
  fi
fi
cat "$notes/failures"
say "$passed passed, $failed failed"
((failed == 0))
