# shellcheck shell=sh
# The restore job: makes one RDB file, and serves it to the nodes, which found a cluster with it. The archive's volume
# may be in another zone than theirs, so the file goes over the network.
set -e

cluster_runs() {
  echo "The restore has not replaced the data: the nodes run another cluster. To replace that one, uninstall the" \
    "release, and name the cluster in recovery.oldCluster. To keep it, remove the values under restore." >&2
  exit 1
}

[ "$(count_ready '')" = 0 ] || cluster_runs
case "$FROM" in
  s3://*.rdb)
    rclone copyto --s3-env-auth --s3-region="${AWS_REGION:-}" --s3-endpoint="${AWS_ENDPOINT_URL:-}" ":s3:${FROM#s3://}" /tmp/dump.rdb
    ;;
  *.rdb) rclone copyto "$FROM" /tmp/dump.rdb ;;
  *) raftkv-cli restore --from "$FROM" --out /tmp/dump.rdb "$@" ;;
esac
transfer /tmp/served moveto /tmp/dump.rdb :crypt:dump.rdb
RCLONE_PASS="$(restore_key login)" rclone serve webdav /tmp/served --config=/dev/null --addr=:8080 --user=node &

echo "Waiting until all nodes have fetched the file and are ready. One whose volume has data needs recovery.oldCluster."
until [ "$(count_ready '')" = "$REPLICAS" ]; do
  kill -0 $!
  sleep 2
done
[ "$(transfer /tmp/served lsf :crypt: | grep -c ^fetched-)" = "$REPLICAS" ] || cluster_runs
echo "The restored cluster runs."
