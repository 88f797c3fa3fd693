#!/usr/bin/env bash
# Builds the server of an earlier commit in build-old/, and prints its path, for use as RAFTKV_OLD_SERVER.
#
#   scripts/dev/old_server.sh COMMIT [TARGET ...]
#
#   TARGET   another program to build beside the server, such as raftkv-cli
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
(($#)) || die "name a commit; see --help"
commit="$(git -C "$ROOT" rev-parse --verify --quiet "$1^{commit}")" ||
  die "there is no commit '$1': this needs a clone with its history"
old="$ROOT/build-old/$commit"
mkdir -p "$old"
git -C "$ROOT" archive "$commit" | tar -x -C "$old"
# An old release may use libraries that this tree no longer needs.
"$old/scripts/bootstrap.sh" build >&2
# Releases before 1.4 were built with the distribution's compiler.
! grep -q 'VERSION 3' "$old/CMakeLists.txt" || export CXX=/usr/bin/g++
"$old/scripts/build.sh" release raftkv-server "${@:2}" >&2
say "$old/build/raftkv-server"
