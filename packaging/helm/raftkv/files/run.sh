#!/bin/sh
# Process 1 of a node's container. It does what systemd does for the package, and Kubernetes does not.
set -u

# After a failed sync, the kernel may still show bytes that the disk does not have. /tmp lasts as long as the pod.
if [ -e /tmp/sync-failed ]; then
  echo "A write to this node's volume has failed, so the node stays down. Delete this pod and its volume claim:" \
    "the cluster then replaces it." >&2
  exit 74
fi

priority="$(echo "$LEADER_PRIORITIES " | cut -d ' ' -f "$((${POD_NAME##*-} + 1))")"
raftkv-server --config=/etc/raftkv/raftkv.conf --node_name="$POD_NAME" --announce="$POD_NAME.$PODS_DOMAIN" \
  ${priority:+"--leader_priority=$priority"} &
server=$!
trap 'kill -TERM "$server"' TERM INT
trap 'kill -HUP "$server"' HUP

# The node itself notices new certificates and a new cluster secret.
{
  known="$(cat /etc/raftkv/auth/password)"
  while sleep 2; do
    current="$(cat /etc/raftkv/auth/password)"
    [ "$current" = "$known" ] || kill -HUP "$server"
    known="$current"
  done
} &

# A signal ends a wait.
while wait "$server"; code=$?; kill -0 "$server" 2>/dev/null; do :; done
[ "$code" != 74 ] || : >/tmp/sync-failed
exit "$code"
