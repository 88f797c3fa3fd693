#!/usr/bin/env bash
# Builds the manual as a web site with search. The site loads nothing from other hosts.
#
#   scripts/dev/site.sh            writes the site to build-site/
#   scripts/dev/site.sh --serve    serves it at http://127.0.0.1:8000, and rebuilds it when a page changes
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  "") action=build ;;
  --serve) action=serve ;;
  -h | --help) usage; exit 0 ;;
  *) die "unknown argument '$1'; see --help" ;;
esac
"$ROOT/scripts/bootstrap.sh" site

PYTHONDONTWRITEBYTECODE=1 exec mkdocs "$action" --strict --config-file "$ROOT/scripts/site/mkdocs.yml"
