#!/usr/bin/env bash
# Builds one part of a release into build-release/. .github/workflows/release.yml does that for each tag, and publishes it.
#
#   scripts/dev/release.sh TAG PART
#
#   TAG    v and the version in server/command/core/version.h, such as v1.0.0
#   PART   packages (for this release of Debian), tarball (on Debian 13), image (needs docker or podman, and the
#          packages for Debian 13 in build-release/), chart (needs helm), or notes (the section of CHANGELOG.md). The
#          first three are for this machine's architecture
#
# RAFTKV_BASE_IMAGE=IMAGE builds the image on another image of Debian 13.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
(($# == 2)) || die "give a tag and a part; see --help"
version="$(source_version)"
[[ "$1" == "v$version" ]] || die "the tag is $1, but server/command/core/version.h says $version"
notes="$(awk -v version="$version" '/^## / { inside = $2 == version; next } inside' "$ROOT/CHANGELOG.md")"
[[ -n "$notes" ]] || die "CHANGELOG.md has no section '## $version'"

out="$ROOT/build-release"
mkdir -p "$out"

# The image installs the packages, so it has the programs that were tested.
build_image() {
  local arch packages engine=(docker build)
  # Podman's own image format can't hold the health check.
  docker info >/dev/null 2>&1 || engine=(podman build --format docker)
  arch="$(dpkg --print-architecture)"
  packages="$(mktemp -d)"
  cp "$out"/raftkv{,-cli}_"$version+deb13_$arch.deb" "$packages" || die "build the part 'packages' on Debian 13 first"
  engine+=(--build-context "packages=$packages" ${RAFTKV_BASE_IMAGE:+--build-arg "BASE=$RAFTKV_BASE_IMAGE"} --file "$ROOT/docker/Dockerfile")
  "${engine[@]}" --tag "raftkv:$version" "$ROOT"
  "${engine[@]}" --target redis --tag "raftkv:$version-redis" "$ROOT"
  rm -r "$packages"
  "${engine[0]}" save "raftkv:$version" | gzip >"$out/raftkv-image-$version-$arch.tar.gz"
  "${engine[0]}" save "raftkv:$version-redis" | gzip >"$out/raftkv-image-$version-redis-$arch.tar.gz"
}

case "$2" in
  packages) "$ROOT/scripts/package.sh" "$out" ;;
  tarball) "$ROOT/scripts/tarball.sh" "$out" ;;
  image) build_image ;;
  chart) helm package "$ROOT/packaging/helm/raftkv" --version "$version" --app-version "$version" --destination "$out" ;;
  notes) printf '%s\n' "$notes" >"$out/notes.md" ;;
  *) die "no part '$2': packages, tarball, image, chart or notes" ;;
esac
