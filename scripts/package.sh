#!/usr/bin/env bash
# Builds the Debian packages raftkv and raftkv-cli for the Debian release on this machine, using the build that
# `scripts/test.sh --pgo` tests.
#
#   scripts/package.sh [DIR]     output directory (default: build-deb/)
#
# Set RAFTKV_BUILD_DIR to package the binaries in that directory without compiling anything. If DEB_BUILD_OPTIONS
# contains nopgo or noopt, the ordinary (non-PGO) build is packaged.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  -*) die "unknown argument '$1'; see --help" ;;
esac
out="$(absolute "${1:-$ROOT/build-deb}")"
"$ROOT/scripts/bootstrap.sh" package
if [[ -z "${RAFTKV_BUILD_DIR:-}" && ! " ${DEB_BUILD_OPTIONS:-} " =~ \ no(pgo|opt)\  ]]; then
  "$ROOT/scripts/bootstrap.sh" build
  "$ROOT/scripts/build.sh" pgo raftkv-server raftkv-cli
  RAFTKV_BUILD_DIR="$ROOT/build-pgo"
fi
ensure_binaries

# Debian's tools want debian/ at the top of the source, and write into the folder above it.
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT
source="$stage/raftkv"
install -D -t "$source/bin" "$(build_dir)"/raftkv-{server,cli}
# Debian's libstdc++ is older than the compiler's. A static copy would give the process two, because RocksDB and glog load one.
install -D -m 644 -t "$source/lib" "$(ldd "$source/bin/raftkv-cli" | awk '$1 == "libstdc++.so.6" { print $3 }')"
patchelf --remove-rpath "$source"/lib/*
# shellcheck disable=SC2016  # the loader expands it
patchelf --set-rpath '$ORIGIN/../lib/raftkv' "$source"/bin/*
cp -r "$ROOT"/{CHANGELOG.md,NOTICE,README.md,docs,packaging,packaging/debian} "$source"

version="$("$source/bin/raftkv-cli" --version | cut -d ' ' -f 2)"
# The packages depend on this release's libraries, so each release has its own: 1.0.0+deb13.
# shellcheck source=/dev/null
source /etc/os-release
cat >"$source/debian/changelog" <<END
raftkv ($version+${ID/debian/deb}${VERSION_ID:-}) $VERSION_CODENAME; urgency=medium

  * See /usr/share/doc/raftkv/CHANGELOG.md.

 -- $(sed -n 's/^Maintainer: //p' "$source/debian/control")  $(date -R -u -d "@$(source_date)")
END

if ! (cd "$source" && dpkg-buildpackage --build=binary --no-sign) >"$stage/log" 2>&1; then
  tail -n 30 "$stage/log" >&2
  die "dpkg-buildpackage failed"
fi
mkdir -p "$out"
# The documented pattern raftkv_*.deb must match one file.
rm -f "$out"/raftkv{,-cli}_*.deb
mv "$stage"/*.deb "$out"
ls "$out"/raftkv{,-cli}_*.deb
