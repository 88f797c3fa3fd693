# shellcheck shell=sh
# Removes the members whose pods are beyond $REPLICAS. If their pods went first, they would count against the quorum.
# shellcheck disable=SC2153 # the chart sets NAME
set -e

if ! members="$(raftkv-cli members list)"; then
  # An upgrade that does not shrink the cluster may be the one that repairs it.
  getent hosts "$NAME-$REPLICAS.$PODS_DOMAIN" >/dev/null || exit 0
  echo "The cluster can't shrink while it does not answer. Run raftkv-cli doctor in one of its pods." >&2
  exit 1
fi
echo "$members" | while read -r node name _; do
  case "$name" in
    "$NAME"-*) [ "${name##*-}" -lt "$REPLICAS" ] || raftkv-cli members remove --id "${node#n}" ;;
  esac
done
