#!/usr/bin/env bash
# Runs three nodes and a continuous backup under a light, mixed load with failovers. Fails if memory, file descriptors,
# threads or disk use keep growing.
#
#   scripts/dev/soak.sh [--minutes M] [--speed X] [--dir DIR] [--samples FILE]
#   scripts/dev/soak.sh --judge FILE
#
#   --minutes M      default 120. At the default speed, a verdict on growth needs at least 20 minutes
#   --speed X        multiplies the rates of requests, failovers, backups and samples; default 1, about a tenth of a core
#   --dir DIR        the folder for about 1 GB of data, which is kept after a failure; default: in the build folder
#   --samples FILE   where to write the samples, one JSON object per line; default: samples.jsonl in DIR
#   --judge FILE     run nothing, and judge the samples of an earlier or ongoing run
#
# The last line is PASS, FAIL or INCONCLUSIVE, and the exit code 0, 1 or 3. docs/internals/soak.md has the rules.
# RAFTKV_BUILD_DIR=DIR uses the programs of another build; with RAFTKV_SKIP_BUILD=1 build/ is used as it is.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case " $* " in
  *" -h "* | *" --help "*) usage; exit 0 ;;
  *" --judge"*) ;;
  *) ensure_binaries ;;
esac
exec_python tests.soak.soak "$@"
