#!/usr/bin/env bash
# Upgrades a cluster of an older release to this one, under the load and the faults of chaos.sh: forward, back,
# forward, finish.
#
#   scripts/dev/upgrade.sh [--from COMMIT] [options of chaos.sh]
#
#   --from COMMIT   the older release; default: the last release tag, or else the oldest commit that can be a peer
#
# That commit is built in build-old/. RAFTKV_OLD_SERVER=FILE uses this program instead. It is kept to the cluster version
# before the newest one, because a commit between two releases has only a part of the newest.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

from=""
case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  --from) from="${2:?--from needs a commit}"; shift 2 ;;
esac
if [[ -z "${RAFTKV_OLD_SERVER:-}" ]]; then
  [[ -n "$from" ]] || from="$(git -C "$ROOT" describe --tags --abbrev=0 --match 'v*' HEAD^ 2>/dev/null)" ||
    from="$(git -C "$ROOT" log -1 --format=%H -G 'kPeerProtocolLowest =' -- server/peer/hello.h)"
  commit="$(git -C "$ROOT" rev-parse --verify --quiet "$from^{commit}")" ||
    die "there is no commit '$from': this needs a clone with its history"
  old="$ROOT/build-old/$commit"
  mkdir -p "$old"
  git -C "$ROOT" archive "$commit" | tar -x -C "$old"
  "$old/scripts/build.sh" dev raftkv-server
  RAFTKV_OLD_SERVER="$old/build-dev/raftkv-server"
fi
newest="$(sed -nE 's/.* kNewestClusterVersion = ([0-9]+);.*/\1/p' "$ROOT/storage/data/cluster_version.h")"
if [[ "$("$RAFTKV_OLD_SERVER" --print_settings_md)" != *peer_tls* ]]; then
  [[ " $* " == *" -- "* ]] || set -- "$@" --
  set -- "$@" --peer_tls=allow
fi
exec "$ROOT/scripts/dev/chaos.sh" --upgrade_from "$RAFTKV_OLD_SERVER --max_cluster_version=$((newest - 1))" "$@"
