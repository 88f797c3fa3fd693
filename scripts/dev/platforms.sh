#!/usr/bin/env bash
# Tests HEAD on the platforms that docs/reference/platforms.md lists, each in a Debian root of its own
# (bare_debian.sh). Needs root and micromamba on x86-64. On two cores a check takes 10 to 40 minutes the first time.
#
#   scripts/dev/platforms.sh [--roots FOLDER] CHECK ...
#
#   bookworm, trixie   the README's two commands and the --ci tier on Debian 12, and on Debian 13
#   testing            the unit, format and log store tests on Debian testing, with its newest compiler and libraries
#   clang              the product builds with clang 22
#   arm64              a cross build; the unit, format and log store tests, and clusters, under qemu-user
#   tarball            the tarball works in a root that has only BusyBox and bash
#   mixed              one cluster with a node each of Debian 12, Debian 13 and arm64 (mixed_cluster.sh)
#   --roots FOLDER     where the roots are kept; default: build-roots/
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

roots="$ROOT/build-roots"
checks=()
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --roots) roots="$(absolute "${2:?--roots needs a folder}")"; shift ;;
    bookworm | trixie | testing | clang | arm64 | tarball | mixed) checks+=("$1") ;;
    *) die "unknown argument '$1'; see --help" ;;
  esac
  shift
done
((${#checks[@]})) || die "name at least one check; see --help"

# in_root NAME ARGUMENT...: NAME is a suite, or arm64. That root is Debian testing, which has GCC 16 as a cross compiler.
# Its libraries are for arm64 only, because not all of them can be installed for two architectures.
in_root() { "$ROOT/scripts/dev/bare_debian.sh" --suite "${1/arm64/testing}" --dir "$roots/$1" "${@:2}"; }

cross='dpkg --add-architecture arm64 && export RAFTKV_LIBRARY_ARCH=arm64 && scripts/bootstrap.sh build cross'

# Puts the programs for arm64 into /programs of that root. Each has a wrapper that starts it in the emulator, with the
# root's libraries.
build_for_qemu() {
  local program programs="$roots/arm64/programs"
  in_root arm64 -- "$cross && scripts/build.sh arm64 raftkv-server raftkv-cli"
  mkdir -p "$programs"
  cp "$roots/arm64/usr/bin/qemu-aarch64" "$programs/"
  for program in raftkv-server raftkv-cli; do
    cp "$roots/arm64/raftkv/build-arm64/$program" "$programs/$program.arm64"
    # shellcheck disable=SC2016  # the wrapper expands these
    printf '#!/bin/sh\nexec "${0%%/*}/qemu-aarch64" -L "${0%%/*}/.." "$0.arm64" "$@"\n' >"$programs/$program"
    chmod +x "$programs/$program"
  done
}

# build_for_outside SUITE: puts the ordinary programs into /programs of that root. They are patched to use its
# libraries from the outside.
build_for_outside() {
  local libraries="$roots/$1/usr/lib/x86_64-linux-gnu"
  in_root "$1" -- 'scripts/bootstrap.sh build && scripts/build.sh release raftkv-server raftkv-cli'
  install -D -t "$roots/$1/programs" "$roots/$1"/raftkv/build/raftkv-{server,cli}
  patchelf --set-interpreter "$libraries/ld-linux-x86-64.so.2" --force-rpath \
    --set-rpath "$roots/$1/opt/raftkv-toolchain/gcc/runtime:$libraries" "$roots/$1"/programs/*
}

check_bookworm() { in_root bookworm --tests; }
check_trixie() { in_root trixie --tests; }

check_testing() {
  in_root testing -- "scripts/bootstrap.sh build && scripts/build.sh release raftkv-server raftkv-cli unit_tests &&
    ctest --preset release -j $(nproc) -R '^(unit|formats|log_store)' -LE long"
}

check_clang() {
  in_root trixie -- 'scripts/bootstrap.sh build clang && scripts/build.sh clang raftkv-server raftkv-cli &&
    export RAFTKV_BUILD_DIR=build-clang && scripts/bootstrap.sh run && scripts/demo.sh --dir run-clang'
}

# The emulator can neither execute nor trace another arm64 program, which some tests need.
check_arm64() {
  local skipped='*DeathTest*:RocksCrash.*:RocksSteps.*:TornWrites.AnySet*'
  build_for_qemu
  in_root arm64 -- "$cross && scripts/build.sh arm64 unit_tests &&
    ctest --preset arm64 -j $(nproc) -R '^(unit|formats)' -LE long &&
    qemu-aarch64 build-arm64/tests/log_store_test --gtest_brief=1 '--gtest_filter=-$skipped' &&
    export RAFTKV_BUILD_DIR=/programs RAFTKV_TIME_FACTOR=10 &&
    python3 -B -m pytest tests/integration/cluster/digest_test.py -k that_agree &&
    python3 -B -m pytest tests/integration/commands/transactions_test.py"
}

check_tarball() {
  in_root trixie -- 'rm -rf build-tarball && scripts/tarball.sh && scripts/bootstrap.sh run test busybox &&
    unshare --fork --pid --net --mount python3 -B -m tests.packaging.tarball build-tarball/*.tar.gz'
}

check_mixed() {
  "$ROOT/scripts/bootstrap.sh" test mixed
  build_for_outside bookworm
  build_for_outside trixie
  build_for_qemu
  "$ROOT/scripts/dev/mixed_cluster.sh" "$roots"/{bookworm,trixie,arm64}/programs
}

for check in "${checks[@]}"; do
  say "== $check"
  "check_$check"
done
say "Passed: ${checks[*]}"
