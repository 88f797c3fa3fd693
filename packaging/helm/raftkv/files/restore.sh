# shellcheck shell=sh
# The restore job: makes an RDB file for each shard, and serves it to the nodes, which bootstrap a cluster from it.
# The archive's volume may be in another zone than theirs, so the files go over the network.
set -e

cluster_runs() {
  echo "The restore did not replace the data: the nodes are running a different cluster. To replace that cluster," \
    "uninstall the release and set recovery.oldCluster to its shard ID. To keep it, remove the values under restore." >&2
  exit 1
}

count_ready_in_all_shards() {
  total=0
  for shard in $(seq "$SHARDS"); do
    use_shard "$shard"
    total=$((total + $(count_ready '')))
  done
  echo "$total"
}

[ "$(count_ready_in_all_shards)" = 0 ] || cluster_runs
planned=1
case "$FROM" in
  *.rdb) ;;
  *)
    plan="$(raftkv-cli restore --plan --json --from "$FROM" --cluster_id "$CLUSTER_ID" "$@")"
    planned="$(printf '%s\n' "$plan" | grep -oE '"shard":[0-9]+' | cut -d : -f 2)"
    CLUSTER_ID="$(printf '%s\n' "$plan" | sed -E 's/.*"cluster_id":"([^"]*)".*/\1/')"
    ;;
esac
if [ "$planned" != "$(seq "$SHARDS")" ]; then
  echo "The backup has the shards with the numbers $(printf %s "$planned" | tr '\n' ' '), but shards is set to $SHARDS. They must match." >&2
  exit 1
fi
for shard in $planned; do
  case "$FROM" in
    s3://*.rdb)
      rclone copyto --s3-env-auth --s3-region="${AWS_REGION:-}" --s3-endpoint="${AWS_ENDPOINT_URL:-}" ":s3:${FROM#s3://}" /tmp/dump.rdb
      ;;
    *.rdb) rclone copyto "$FROM" /tmp/dump.rdb ;;
    *) raftkv-cli restore --from "$FROM" --cluster_id "$CLUSTER_ID" --shard "$shard" --out /tmp/dump.rdb "$@" ;;
  esac
  transfer /tmp/served moveto /tmp/dump.rdb ":crypt:$shard.rdb"
done
RCLONE_PASS="$(restore_key login)" rclone serve webdav /tmp/served --config=/dev/null --addr=:8080 --user=node &

echo "Waiting for all nodes to download the restored data and become ready." \
  "If a node's volume already contains data, recovery.oldCluster must be set."
until [ "$(count_ready_in_all_shards)" = $((SHARDS * REPLICAS)) ]; do
  kill -0 $!
  sleep 2
done
[ "$(transfer /tmp/served lsf :crypt: | grep -c ^fetched-)" = $((SHARDS * REPLICAS)) ] || cluster_runs
echo "The restored cluster is running."
