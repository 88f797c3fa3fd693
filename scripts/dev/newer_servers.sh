#!/usr/bin/env bash
# Installs servers that Debian does not have from conda-forge, unless they are there already: Redis 8.8 and
# Valkey 9.1, or with "s3" the S3 server SeaweedFS.
#
#   scripts/dev/newer_servers.sh [s3]
#
# Needs micromamba. The programs go to newer_servers/NAME/bin in the build folder.
# RAFTKV_BUILD_DIR=DIR uses another build folder than build/.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  s3) packages=(seaweedfs=4.18) ;;
  *) packages=(redis-server=8.8 valkey-server=9.1) ;;
esac
# Tests that run in parallel may call this script at the same time.
mkdir -p "$(build_dir)"
exec 9>"$(build_dir)/newer_servers.lock"
flock 9
for package in "${packages[@]}"; do
  home="$(build_dir)/newer_servers/${package%%[-=]*}"
  [[ ! -d "$home/bin" ]] || continue
  command -v micromamba >/dev/null || die "micromamba is not installed; see https://mamba.readthedocs.io"
  say "Installing $package into $home"
  micromamba create --yes --quiet --prefix "$home" --override-channels --channel conda-forge "$package"
done
