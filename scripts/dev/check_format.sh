#!/usr/bin/env bash
# Checks that the C++ files are formatted as .clang-format says.
#
#   scripts/dev/check_format.sh [--fix]
#
#   --fix   format the files instead
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

mode=(--dry-run -Werror)
case "${1:-}" in
  "") ;;
  --fix) mode=(-i) ;;
  -h | --help) usage; exit 0 ;;
  *) die "unknown argument '$1'; see --help" ;;
esac
"$ROOT/scripts/bootstrap.sh" format

cd "$ROOT"
# Releases of clang-format disagree, and Debian 12 and 13 both have this one.
find base packaging raft resp storage server client tests -name '*.cc' -o -name '*.h' | sort |
  xargs -r clang-format-22 "${mode[@]}"
