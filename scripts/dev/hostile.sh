#!/usr/bin/env bash
# Attacks three nodes that have 1 GiB each and are 90 % full, as an application and as a stranger. Needs root.
#
#   scripts/dev/hostile.sh [--minutes M] [--seed S] [--attack NAME]... [--dir DIR]
#
#   --minutes M     minutes of attacks in a random order; default 2
#   --seed S        the same seed gives the same attacks; default: a random one, which is printed
#   --attack NAME   only this attack, such as app/arguments/subscribe/proxy, or all that match a pattern, such as
#                   'stranger/*/http/*'. Without --minutes each runs once
#   --dir DIR       the folder for the nodes' data, and for logs after a failure; default: in the build folder
#
# The last line is PASS or FAIL, and the exit code 0 or 1. docs/internals/test-suites.md has the rules.
# RAFTKV_BUILD_DIR=DIR uses the programs of another build; with RAFTKV_SKIP_BUILD=1 build/ is used as it is.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
ensure_binaries
export RAFTKV_BUILD_DIR
RAFTKV_BUILD_DIR="$(build_dir)"
exec_python tests.hostile.campaign "$@"
