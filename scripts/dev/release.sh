#!/usr/bin/env bash
# Builds one part of a release into build-release/. .github/workflows/release.yml does that for each tag, and publishes it.
#
#   scripts/dev/release.sh TAG PART
#
#   TAG    v and the version in server/command/core/version.h, such as v1.0.0
#   PART   packages (for this release of Debian), tarball (on Debian 13), image (needs docker), chart (needs helm), or
#          notes (the section of CHANGELOG.md). The first three are for this machine's architecture
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
(($# == 2)) || die "give a tag and a part; --help tells more"
version="$(source_version)"
[[ "$1" == "v$version" ]] || die "the tag is $1, but server/command/core/version.h says $version"
notes="$(awk -v version="$version" '/^## / { inside = $2 == version; next } inside' "$ROOT/CHANGELOG.md")"
[[ -n "$notes" ]] || die "CHANGELOG.md has no section '## $version'"

out="$ROOT/build-release"
mkdir -p "$out"
case "$2" in
  packages) "$ROOT/scripts/package.sh" "$out" ;;
  tarball) "$ROOT/scripts/tarball.sh" "$out" ;;
  image)
    docker build --file "$ROOT/docker/Dockerfile" --tag "raftkv:$version" "$ROOT"
    docker save "raftkv:$version" | gzip >"$out/raftkv-image-$version-$(docker version --format '{{.Server.Arch}}').tar.gz"
    ;;
  chart) helm package "$ROOT/packaging/helm/raftkv" --version "$version" --app-version "$version" --destination "$out" ;;
  notes) printf '%s\n' "$notes" >"$out/notes.md" ;;
  *) die "no part '$2': packages, tarball, image, chart or notes" ;;
esac
