#!/usr/bin/env bash
# Installs the packages listed in scripts/packages.txt that are missing on this Debian or Ubuntu system.
#
#   scripts/bootstrap.sh [group ...]     package groups from that file (default: build run)
#
# Run it as root or as a user with sudo access. It needs network access only if a package is missing. On a system
# without apt it installs nothing; if a library is missing, scripts/build.sh lists what to install.
#
# For a cross build, set RAFTKV_LIBRARY_ARCH=arm64 to install the libraries for that architecture instead.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
esac
groups=("$@")
((${#groups[@]})) || groups=(build run)
known="$(awk '/^[a-z]/ && !seen[$1]++ { printf " %s", $1 }' "$ROOT/scripts/packages.txt")"
for group in "${groups[@]}"; do
  [[ "$known " == *" $group "* ]] || die "unknown group '$group'; valid groups:$known"
done
has_apt || exit 0

# is_installed "a(>=2)|b": whether one of these packages is installed.
is_installed() {
  local choices choice oldest status version
  IFS='|' read -ra choices <<<"$1"
  for choice in "${choices[@]}"; do
    oldest=0
    [[ "$choice" =~ \(\>=(.*)\) ]] && oldest="${BASH_REMATCH[1]}"
    while read -r status version; do
      [[ "$status" == installed ]] && dpkg --compare-versions "$version" ge "$oldest" && return 0
    done < <(dpkg-query -W -f '${db:Status-Status} ${Version}\n' "${choice%%(*}" 2>/dev/null)
  done
  return 1
}

missing=()
while read -r group package command; do
  [[ -z "$group" || "$group" == \#* ]] && continue
  [[ " ${groups[*]} " == *" $group "* ]] || continue
  [[ -n "$command" ]] && command -v "$command" >/dev/null && continue
  [[ -n "${RAFTKV_LIBRARY_ARCH:-}" && "$package" =~ ^(lib|lua|zlib) ]] && package="${package//-dev/-dev:$RAFTKV_LIBRARY_ARCH}"
  is_installed "$package" || missing+=("$package")
done <"$ROOT/scripts/packages.txt"
((${#missing[@]})) || exit 0

as_root=()
if ((EUID != 0)); then
  command -v sudo >/dev/null ||
    die "installing packages requires root or sudo; ask an administrator to run: apt-get satisfy ${missing[*]@Q}"
  as_root=(sudo)
fi

say "Installing $(plural "${#missing[@]}" package): ${missing[*]}"
install_missing() {
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
    apt-get -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 -qq -y \
    --no-install-recommends --no-remove satisfy "${missing[@]}"
}
# The first attempt fails if the machine has no package index, or an old one. Then update it and try again.
log="$(mktemp)"
trap 'rm -f "$log"' EXIT
if ! install_missing >"$log" 2>&1; then
  if ! "${as_root[@]}" apt-get -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 -qq update >"$log" 2>&1 ||
    ! install_missing >"$log" 2>&1; then
    tail -n 30 "$log" >&2
    die "apt-get could not install these packages. If they conflict with installed packages, resolve the conflict manually:
  apt-get satisfy ${missing[*]@Q}"
  fi
fi
for package in "${missing[@]}"; do
  is_installed "$package" || die "apt-get succeeded, but $package is not installed"
done
