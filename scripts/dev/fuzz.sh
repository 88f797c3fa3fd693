#!/usr/bin/env bash
# Fuzzes the parsers of untrusted bytes. Each tests/fuzz/fuzz_*.cc is a target, such as fuzz_http.
#
#   scripts/dev/fuzz.sh [seconds] [target ...]
#
# Builds the targets (default: all) with clang and libFuzzer into build-fuzz/. Runs each of them for this many
# seconds (default: 60). Inputs that reach new code are kept in build-fuzz/corpus/TARGET for the next run. If an
# input finds a fault, it is kept in build-fuzz/, and the command that replays it is printed.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
seconds=60
if [[ "${1:-fuzz_}" != fuzz_* ]]; then
  need_number "seconds" "$1" 1 86400
  seconds="$1"
  shift
fi
mapfile -t known < <(basename -s .cc "$ROOT"/tests/fuzz/fuzz_*.cc)
targets=("${@:-${known[@]}}")
for target in "${targets[@]}"; do
  [[ " ${known[*]} " == *" $target "* ]] || die "no fuzz target '$target'; there are: ${known[*]}"
done

"$ROOT/scripts/bootstrap.sh" build fuzz
dir="$ROOT/build-fuzz"
mkdir -p "$dir"
if ! cmake -S "$ROOT" -B "$dir" -G Ninja -DCMAKE_BUILD_TYPE=RelWithDebInfo \
  -DCMAKE_CXX_COMPILER=clang++-22 -DRAFTKV_FUZZ=ON >"$dir/configure.log" 2>&1; then
  cat "$dir/configure.log" >&2
  die "cmake could not configure $dir"
fi
cmake --build "$dir" -j "$(build_jobs)" --target "${targets[@]}"

for target in "${targets[@]}"; do
  corpus="$dir/corpus/$target"
  mkdir -p "$corpus"
  program="$dir/tests/fuzz/$target"
  "$program" --write_seeds="$corpus"
  log="$dir/$target.log"
  if ! "$program" -max_total_time="$seconds" -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
    -artifact_prefix="$dir/$target-" "$corpus" >"$log" 2>&1; then
    tail -40 "$log" >&2
    found="$(sed -nE 's/.*Test unit written to (.*)/\1/p' "$log" | head -1)"
    die "$target found a fault; replay it with: $program ${found:-(no input was written, see $log)}"
  fi
  say "$target: $(sed -nE 's/^Done ([0-9]+ runs in [0-9]+ second.*)/\1/p' "$log"), nothing found"
done
