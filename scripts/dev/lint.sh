#!/usr/bin/env bash
# Runs shellcheck on all shell scripts, and flake8 on all Python files. Of flake8 only the checks for mistakes are used,
# and none about style.
#
#   scripts/dev/lint.sh
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  "") ;;
  -h | --help) usage; exit 0 ;;
  *) die "unknown argument '$1'; see --help" ;;
esac
"$ROOT/scripts/bootstrap.sh" lint

cd "$ROOT"
folders=(.ci docker packaging scripts tests)
failed=0
# Some scripts have no suffix, so the first line counts too.
mapfile -t scripts < <(find "${folders[@]}" -name node_modules -prune -o -type f -exec awk \
  'FILENAME ~ /\.sh$/ || /^#!.*[\/ ](ba)?sh$/ { print FILENAME } { nextfile }' {} +)
shellcheck --external-sources --format=gcc "${scripts[@]}" || failed=1
flake8 --select=E9,F,E71,E722,W6 --extend-exclude=node_modules "${folders[@]}" || failed=1
exit "$failed"
