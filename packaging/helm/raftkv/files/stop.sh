# shellcheck shell=sh
# Runs before a node is stopped. Kubernetes goes on with a rolling update, or deletes a pod, even if another one is down.
# So this node stays for as long as the quorum needs it, within the pod's grace period.

eval "$(cat /etc/raftkv/cluster.env)"

quorum_needs_this_node() {
  others="$(count_ready "$POD_NAME")"
  # With fewer, the quorum is lost anyway; or helm uninstall has deleted the pods' names.
  [ "$REPLICAS" -ge 3 ] && [ "$others" = $((REPLICAS / 2)) ] && probe "$POD_NAME" /readyz
}

end=$(($(date +%s) + QUORUM_WAIT_SECONDS))
while [ "$(date +%s)" -lt "$end" ] && quorum_needs_this_node; do
  echo "Delaying shutdown: this pod is needed for the quorum until the other pods are ready." >/proc/1/fd/1
  sleep 3
done
