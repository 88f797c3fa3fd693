#!/usr/bin/env bash
# Configures and builds the project.
#
#   scripts/build.sh [preset] [target ...]
#
# Presets: release (into build/, the default); dev (little optimization, so it compiles fastest), debug, asan, tsan,
# coverage (into build-PRESET/).
# Run scripts/bootstrap.sh first: it installs the packages that the build needs.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
preset="${1:-release}"
(($#)) && shift
[[ "$preset" =~ ^(release|dev|debug|asan|tsan|coverage)$ ]] ||
  die "no preset '$preset': release, dev, debug, asan, tsan or coverage"

cd "$ROOT"
dir="build-$preset"
[[ "$preset" == release ]] && dir=build
log="$dir/configure.log"
mkdir -p "$dir"
if ! cmake --preset "$preset" >"$log" 2>&1; then
  cat "$log" >&2
  die "cmake could not configure $dir (delete the folder if it was made by another generator)"
fi
targets=()
(($#)) && targets=(--target "$@")
cmake --build --preset "$preset" -j "$(build_jobs)" "${targets[@]}"
