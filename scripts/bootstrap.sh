#!/usr/bin/env bash
# Installs the missing packages on Debian or Ubuntu, as listed in scripts/packages.txt.
#
#   scripts/bootstrap.sh [group ...]     the groups of that file; default: build run
#
# Needs the network only if a package is missing. Works as root, or with sudo. On a system without apt it installs
# nothing, and scripts/build.sh lists what to install if a library is missing.
#
# For a cross build, RAFTKV_LIBRARY_ARCH=arm64 installs the libraries of that architecture instead.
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
  [[ "$known " == *" $group "* ]] || die "no group '$group'; there are:$known"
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
    die "not root and no sudo: ask an administrator to run: apt-get satisfy ${missing[*]@Q}"
  as_root=(sudo)
fi

say "Installing ${#missing[@]} packages: ${missing[*]}"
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
    die "apt-get could not install these packages. If they conflict with installed ones, decide what to remove:
  apt-get satisfy ${missing[*]@Q}"
  fi
fi
for package in "${missing[@]}"; do
  is_installed "$package" || die "apt-get succeeded, but $package is not installed"
done
