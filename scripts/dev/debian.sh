#!/usr/bin/env bash
# Builds the Debian packages and tests them: lintian, piuparts, and machines with a real systemd that follow
# docs/operating/production.md and replacing-redis.md. It takes minutes, and needs root and Debian's packages.
#
#   scripts/dev/debian.sh [--base FOLDER] [lintian] [piuparts] [machines]     default: all three
#
#   --base FOLDER   the bare Debian of this machine's release that all machines begin with; it is made if it is
#                   missing, and kept. Default: build-deb/base
#
# The mirror is the one that this machine's apt uses. RAFTKV_BUILD_DIR is as for scripts/package.sh.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

packages="$ROOT/build-deb"
base="$packages/base"
parts=()
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --base) base="$(absolute "${2:?--base needs a folder}")"; shift ;;
    lintian | piuparts | machines) parts+=("$1") ;;
    *) die "unknown argument '$1'; see --help" ;;
  esac
  shift
done
((${#parts[@]})) || parts=(lintian piuparts machines)
((EUID == 0)) || die "needs root, for debootstrap and the machines"
"$ROOT/scripts/bootstrap.sh" debian
"$ROOT/scripts/package.sh" "$packages"

# shellcheck source=/dev/null
suite="$(source /etc/os-release && say "$VERSION_CODENAME")"

# quietly COMMAND...: shows the end of its output only if it fails.
quietly() {
  timeout 1800 "$@" >"$packages/log" 2>&1 && return
  tail -n 40 "$packages/log" >&2
  die "$1 failed; see $packages/log"
}

make_base() { bootstrap_debian "$suite" "$base" --include=systemd,systemd-sysv,dbus,iproute2,nftables; }

run_lintian() {
  lintian --fail-on error,warning --tag-display-limit 0 "$packages"/*.deb
}

run_piuparts() {
  make_base
  quietly unshare --mount piuparts --distribution "$suite" --mirror "$(debian_mirror) main" \
    --existing-chroot "$base" "$packages"/*.deb
}

run_machines() {
  make_base
  # The machines reach only each other. So what apt will need there is put into its cache.
  cp "$packages"/*.deb "$base/root/"
  quietly chroot "$base" sh -c 'apt-get update && apt-get install --yes --download-only redis-server /root/*.deb && rm /root/*.deb'
  # With namespaces of its own, so that no process, mount or interface outlives the test.
  local trial
  for trial in production redis_units; do
    PYTHONPATH="$ROOT" timeout 1800 unshare --fork --kill-child --pid --mount-proc --net \
      /usr/bin/python3 -B -m "tests.packaging.$trial" "$base" "$packages"
  done
}

for part in "${parts[@]}"; do
  started=$SECONDS
  "run_$part"
  say "$part passes ($((SECONDS - started)) s)"
done
