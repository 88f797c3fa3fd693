#!/usr/bin/env bash
# Runs the test suite of Redis or Valkey on a cluster of three nodes, and compares the failures with the list in
# tests/compat/redis_suite.
#
#   scripts/dev/redis_suite.sh [--valkey] [--unit NAME ...] [--source DIR] [--sidecar | --stock | --host HOST --port PORT]
#                              [--jobs N] [--verbose] [-- server flags]
#
#   --valkey        the suite of Valkey 9.1 from Debian unstable, instead of that of Redis 7.0
#   --unit NAME     only this unit, e.g. unit/type/hash; may be given several times
#   --source DIR    a source tree; default: Debian's source package, downloaded into the build folder. The package
#                   sources of this machine are not changed
#   --sidecar       connect through the sidecar proxy, and transfer the leadership during the tests
#   --stock         the baseline: build the server of that tree, and use it instead of the cluster
#   --host, --port  use a server that runs already, such as a stock Redis, instead of the cluster
#   --jobs N        run N units at once, each with its own cluster
#   --verbose       also print the expected failures
#   -- ...          flags for every server
#
# Exit code 1 if a test failed that is not on the list, or if a test on the list passed.
# RAFTKV_BUILD_DIR=DIR uses the programs of another build; with RAFTKV_SKIP_BUILD=1 build/ is used as it is.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

product=redis
release=7.0
suite=bookworm
stock=0
source_dir=""
arguments=()
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --valkey) product=valkey; release=9.1; suite=unstable; shift ;;
    --stock) stock=1; arguments+=("$1"); shift ;;
    --source)
      (($# >= 2)) || die "--source needs a folder"
      source_dir="$(absolute "$2")"
      shift 2
      ;;
    --source=*) source_dir="$(absolute "${1#*=}")"; shift ;;
    --) arguments+=("$@"); break ;;
    *) arguments+=("$1"); shift ;;
  esac
done

# fetch_source DIR: downloads the source package and unpacks it into DIR/PRODUCT-VERSION.
fetch_source() {
  mkdir -p "$1"
  say "Fetching the source package $product into $1"
  (cd "$1" && debian_source "$suite" "$product") >"$1/fetch.log" 2>&1 ||
    die "apt-get could not fetch it: $(tail -n 20 "$1/fetch.log")"
}

ensure_binaries
[[ -n "${RAFTKV_BUILD_DIR:-}" || "${RAFTKV_SKIP_BUILD:-0}" == 1 ]] || "$ROOT/scripts/bootstrap.sh" run test suite
if [[ -z "$source_dir" ]]; then
  home="$(build_dir)/${product}_suite"
  find_source() { find "$home" -mindepth 1 -maxdepth 1 -type d -name "$product-$release.*" -print -quit 2>/dev/null || true; }
  source_dir="$(find_source)"
  if [[ -z "$source_dir" ]]; then
    fetch_source "$home"
    source_dir="$(find_source)"
  fi
fi
[[ -r "$source_dir/tests/test_helper.tcl" ]] || die "found no source tree of $product $release; name one with --source"
if ((stock)); then
  say "Building $product-server in $source_dir"
  make -C "$source_dir/src" -j "$(build_jobs)" MALLOC=libc OPTIMIZATION=-O0 OPT=-O0 DEBUG= "$product-server" \
    >"$source_dir/build.log" 2>&1 || die "that failed; see $source_dir/build.log"
fi
export RAFTKV_BUILD_DIR
RAFTKV_BUILD_DIR="$(build_dir)"
exec_python tests.compat.redis_suite.suite --product "$product" --source "$source_dir" "${arguments[@]}"
