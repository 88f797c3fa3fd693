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

# cluster_of NODES: the id of the cluster whose data those nodes have; nothing if they do not answer.
cluster_of() {
  raftkv-cli status --long --nodes "$1" 2>/dev/null | sed -n 's/^ *raft_cluster_id: //p' | sort -u
}

[ -n "$OLD_CLUSTER" ] || exit 0
for number in $(seq 0 $((REPLICAS - 1))); do
  probe "$NAME-$number" /readyz || continue
  running="$(cluster_of "$NAME-$number.$PODS_DOMAIN:7001")"
  if [ -z "$running" ]; then
    echo "$NAME-$number serves clients, and can't be asked for its cluster, so that may be $OLD_CLUSTER. Correct the login" \
      "in auth, or clear the values under recovery." >&2
    exit 1
  fi
  echo "$running" | grep -qx "$OLD_CLUSTER" || exit 0
  echo "Cluster $OLD_CLUSTER has a quorum, so it needs no recovery. To replace it by a backup, uninstall the release first." >&2
  exit 1
done
[ -n "$SURVIVOR" ] && probe "$SURVIVOR" /livez || exit 0
if ! cluster_of "$SURVIVOR.$PODS_DOMAIN:7001" | grep -qx "$OLD_CLUSTER"; then
  echo "$SURVIVOR does not have the data of cluster $OLD_CLUSTER. Correct recovery.survivor and recovery.oldCluster, or clear them." >&2
  exit 1
fi
