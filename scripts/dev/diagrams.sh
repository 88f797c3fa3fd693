#!/usr/bin/env bash
# Renders the Graphviz (.dot) and Mscgen (.msc) files in docs/pictures/diagrams as SVG. The SVG files are committed,
# so that the diagrams appear wherever the manual is read. Each records the checksum of its source, for check_docs.py.
#
#   scripts/dev/diagrams.sh
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  "") ;;
  -h | --help) usage; exit 0 ;;
  *) die "unknown argument '$1'; see --help" ;;
esac
"$ROOT/scripts/bootstrap.sh" diagrams

render() {
  if [[ "$1" == *.dot ]]; then
    dot -Tsvg -{G,N,E}fontname=Helvetica -{G,N,E}fontsize=10 -{G,N}color='#5878b0' -Gpad=0.15 -Granksep=0.35 \
      -Nshape=box -Nstyle=filled -Nfillcolor='#e8f0fe' -Nmargin=0.15,0.07 -Earrowsize=0.7 "$1"
  else
    # Mscgen draws black on a transparent background, which is unreadable on a dark page. Its labels touch the arrows.
    mscgen -T svg -o - "$1" |
      sed -e 's|<text |&dy="-2" |' -e 's|text-rendering="geometricPrecision">|&<rect width="100%" height="100%" fill="white"/>|'
  fi
}

for source in "$ROOT"/docs/pictures/diagrams/*.{dot,msc}; do
  picture="$(render "$source")"
  printf '%s\n<!-- source: %s -->\n' "$picture" "$(sha256sum <"$source" | cut -d' ' -f1)" >"${source%.*}.svg"
done
