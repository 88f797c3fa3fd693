#!/usr/bin/env bash
# Configures and builds the project.
#
#   scripts/build.sh [preset] [target ...]
#
# Presets: release (the default, built in build/); dev (minimal optimization, fastest to compile), debug, asan, tsan,
# coverage, clang, arm64 and pgo (each built in build-PRESET/). Official releases use pgo, which compiles the server
# twice and runs three nodes in between to record a profile (see docs/reference/platforms.md).
# The preset nounity compiles each file separately, which reveals missing includes.
# Without targets, everything is built, including the tests.
# Run scripts/bootstrap.sh first to install the build dependencies.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
preset="${1:-release}"
(($#)) && shift
[[ "$preset" =~ ^(release|pgo|dev|nounity|debug|asan|tsan|coverage|clang|arm64)$ ]] ||
  die "unknown preset '$preset'; use release, pgo, dev, nounity, debug, asan, tsan, coverage, clang or arm64"

cd "$ROOT"
dir="build-$preset"
[[ "$preset" == release ]] && dir=build
log="$dir/configure.log"
mkdir -p "$dir"
if ! cmake --preset "$preset" >"$log" 2>&1; then
  command -v cmake >/dev/null || say "CMake was not found" >"$log"
  has_apt || die "$(grep -m 2 -iE '(package|cmake).* not found|could not find|required, but' "$log" || tail -n 3 "$log")
(details: $ROOT/$log)

apt is not available. Install the following, including development headers, with your package manager:
  GCC 16, CMake 4.4, RocksDB 7.8, Boost 1.81, glog 0.6, OpenSSL 3 (minimum versions); Ninja, pkg-config,
  libuv, gflags, hiredis, fmt, Abseil, RE2, xxHash, jemalloc, ISA-L, liblzf, Lua 5.1 with Lua BitOp, nlohmann/json,
  GoogleTest
Alternatively, use a release tarball, which needs no libraries, or run in containers: $COMPOSE_ADVICE"
  cat "$log" >&2
  die "could not configure $dir/. The build requires GCC 16 and CMake 4.4 (see scripts/toolchain.sh --help).
If $dir/ was created with another compiler or generator, delete it."
fi

# GCC finds a function's profile by the paths of its files, so both steps use the same directory.
record_profile() {
  say "Building an instrumented server"
  "$ROOT/scripts/bootstrap.sh" pgo
  rm -rf "$dir/profiled" "$dir/training"
  find "$dir" -name '*.gcda' -delete
  cmake --preset pgo -DRAFTKV_PGO=generate >>"$log"
  cmake --build --preset pgo -j "$(build_jobs)" --target raftkv-server
  say "Recording a profile on three local nodes; this takes a minute or two"
  mkdir "$dir/training"
  mv "$dir/raftkv-server" "$dir/training/"
  RAFTKV_BUILD_DIR="$dir/training" RAFTKV_TIME_FACTOR=3 python3 -B -m scripts.bench.training ||
    die "the PGO training run failed. It starts three servers on the loopback interface; if this machine does not allow \
that, use the ordinary build (see docs/reference/platforms.md)"
  rm -r "$dir/training"
  [[ -n "$(find "$dir/server" -name '*.gcda')" ]] || die "the instrumented server did not write a profile"
  cmake --preset pgo >>"$log"
  touch "$dir/profiled"
}
if [[ "$preset" == pgo ]]; then
  inputs=(CMakeLists.txt scripts/cmake scripts/bench/training.py base raft resp storage server)
  [[ -e "$dir/profiled" && -z "$(find "${inputs[@]}" -newer "$dir/profiled")" ]] || record_profile
fi
targets=()
(($#)) && targets=(--target "$@")
cmake --build --preset "$preset" -j "$(build_jobs)" "${targets[@]}"
