#!/usr/bin/env bash
# Upgrades a cluster under the load and the faults of chaos.sh: forward, back, forward, finish. The new release is
# this tree. If the old release has the same cluster version, it is raftkv-server-next, which has one more.
#
#   scripts/dev/upgrade.sh [--from COMMIT] [options of chaos.sh]
#
#   --from COMMIT   the old release, which is built in build-old/; default: the newest release whose commit
#                   CHANGELOG.md names, or else this tree
#
# RAFTKV_OLD_SERVER=FILE uses this program as the old release. With --sidecar, proxies of both releases keep running
# throughout the upgrade, so the old raftkv-cli must be in the same directory.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

from=""
case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  --from) from="${2:?--from needs a commit}"; shift 2 ;;
esac
[[ -n "$from" ]] || from="$(awk '/^Released from commit/ { gsub(/[`.]/, ""); print $4; exit }' "$ROOT/CHANGELOG.md")"
say "Upgrading from ${RAFTKV_OLD_SERVER:-${from:-this tree}}"
if [[ -z "${RAFTKV_OLD_SERVER:-}" && -n "$from" ]]; then
  targets=()
  [[ " $* " != *" --sidecar "* ]] || targets=(raftkv-cli)
  RAFTKV_OLD_SERVER="$("$ROOT/scripts/dev/old_server.sh" "$from" "${targets[@]}")"
fi
exec "$ROOT/scripts/dev/chaos.sh" --upgrade_from "${RAFTKV_OLD_SERVER:-$(build_dir)/raftkv-server}" "$@"
