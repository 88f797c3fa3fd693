# shellcheck shell=sh
# Runs before Helm changes anything, and fails if the new values would harm the cluster.
set -e

# The new image checks the new settings. Stand-ins take the place of the secrets, which only the nodes get.
cd /tmp
umask 077
host="$NAME-0.$PODS_DOMAIN"
openssl rand -hex 32 >secret
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365 -subj /CN=check -addext "subjectAltName=DNS:$host" \
  -config /dev/null -keyout tls.key -out tls.crt 2>/dev/null
cp tls.crt ca.crt
: >users.acl
echo "$SETTINGS" | sed 's|= /etc/raftkv/auth/.*|= /tmp/secret|; s|= /etc/raftkv/tls/|= /tmp/|' >settings
raftkv-server --config=settings --check_config --node_name="$NAME-0" --announce="$host" --peers="$host:17001" \
  --listen=0.0.0.0:7001 --http_listen=0.0.0.0:8001 --standalone_listen=0.0.0.0:6379 --sentinel_listen=0.0.0.0:26379

# cluster_of POD: prints that node's shard ID; nothing if the node does not respond.
cluster_of() {
  info_of "$1" | sed -n 's/^raft_shard_id://p'
}

check_recovery() {
  for pod in $(pods); do
    is_ready "$pod" || continue
    running="$(cluster_of "$pod")"
    if [ -z "$running" ]; then
      echo "$pod is serving clients, but its shard ID could not be read and may be $OLD_CLUSTER. Fix the credentials" \
        "under auth, or clear the values under recovery." >&2
      exit 1
    fi
    in_list "$running" "$OLD_CLUSTER" || return 0
    echo "Shard $shard (shard ID $running) still has a quorum and does not need recovery. To replace its data with a" \
      "backup, uninstall the release first." >&2
    exit 1
  done
  for pod in $(pods); do
    if in_list "$pod" "$SURVIVOR" && probe "$pod" /livez && ! in_list "$(cluster_of "$pod")" "$OLD_CLUSTER"; then
      echo "$pod does not hold data for shard ID $OLD_CLUSTER. Fix or clear recovery.survivor and recovery.oldCluster." >&2
      exit 1
    fi
  done
}

[ -n "$OLD_CLUSTER" ] || exit 0
for shard in $(seq "$SHARDS"); do
  use_shard "$shard"
  check_recovery
done
