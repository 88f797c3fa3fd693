# shellcheck shell=sh
# Removes the members whose pods are beyond $REPLICAS. If their pods went first, they would count against the quorum.
# Fails if a shard beyond $SHARDS has not left, because its keys would go with its pods.
# shellcheck disable=SC2153 # common.sh sets NAME
set -e

check_removed_shards() {
  if ! info="$(pod="$(leader)" && info_of "$pod")"; then
    use_shard $((SHARDS + 1))
    for pod in $(pods); do
      getent hosts "$pod.$PODS_DOMAIN" >/dev/null || continue
      echo "Cannot remove a shard while shard 1 is not responding. Run raftkv-cli doctor in one of its pods." >&2
      exit 1
    done
  fi
  for shard in $(echo "$info" | sed -n 's/^raft_shard\([0-9][0-9]*\):.*/\1/p'); do
    [ "$shard" -gt "$SHARDS" ] || continue
    echo "Shard $shard is still in use. Move its keys first: kubectl exec $RELEASE-0 -- raftkv-cli shards remove $shard --spool_dir /data" >&2
    exit 1
  done
}

remove_members() {
  RAFTKV_NODES="$(pods | sed "s/\$/.$PODS_DOMAIN:7001/" | tr '\n' ,)"
  RAFTKV_NODES="${RAFTKV_NODES%,}"
  if ! members="$(raftkv-cli members list --shard "$shard")"; then
    # An upgrade that does not shrink the cluster may be the one that repairs it.
    getent hosts "$NAME-$REPLICAS.$PODS_DOMAIN" >/dev/null || return 0
    echo "Cannot scale down while shard $shard is not responding. Run raftkv-cli doctor in one of its pods." >&2
    exit 1
  fi
  echo "$members" | while read -r node name _; do
    case "$name" in
      "$NAME"-*) [ "${name##*-}" -lt "$REPLICAS" ] || raftkv-cli members remove --id "${node#n}" --shard "$shard" ;;
    esac
  done
}

check_removed_shards
for shard in $(seq "$SHARDS"); do
  use_shard "$shard"
  # A shard that this upgrade adds has no pods yet.
  if [ "$shard" = 1 ] || getent hosts "$NAME-0.$PODS_DOMAIN" "$NAME-$REPLICAS.$PODS_DOMAIN" | grep -q .; then remove_members; fi
done
