# shellcheck shell=sh
# Runs before a node is stopped. Kubernetes goes on with a rolling update, or deletes a pod, even if another one is down.
# So this node stays for as long as the quorum needs it, within the pod's grace period.

eval "$(cat /etc/raftkv/cluster.env)"

# Fails after helm uninstall, which deletes the names of the other pods. A pod's own name remains in its /etc/hosts.
another_pod_answers() {
  for pod in $(pods); do
    if [ "$pod" != "$POD_NAME" ] && probe "$pod" /livez; then return 0; fi
  done
  return 1
}

# Pods that are loading still vote, so this one may be serving although no other is ready. Its own probe fails if the
# quorum is lost anyway. A probe also fails during an election or a DNS outage, so only a lasting failure ends the wait.
served_at=''
quorum_needs_this_node() {
  [ "$REPLICAS" -ge 3 ] && [ "$(count_ready "$POD_NAME")" -le $((REPLICAS / 2)) ] || return 1
  if probe "$POD_NAME" /readyz && { [ -z "$served_at" ] || another_pod_answers; }; then served_at="$(date +%s)"; fi
  [ -n "$served_at" ] && [ $(($(date +%s) - served_at)) -lt 30 ]
}

# keeps_crashing POD INFO: has the pod restarted twice during this wait? It then repeats its load without completing it,
# for example for lack of memory, and may need this very update.
runs=''
keeps_crashing() {
  run="$(echo "$2" | sed -n "s/^run_id:/$1:/p")"
  runs="$(printf '%s\n' "$runs" "$run" | sort -u)"
  [ "$(echo "$runs" | grep -c "^$1:")" -gt 2 ]
}

# Sets $current to something that changes while a pod that is not ready loads its data or catches up.
read_progress() {
  current=''
  first="$(info_of "$POD_NAME" | sed -n 's/^raft_first_index://p')"
  for pod in $(pods); do
    # A pod that fails only the proxy check has its data, and just follows the writes.
    if is_ready "$pod" || probe "$pod" '/readyz?exclude=proxy' || ! info="$(info_of "$pod")"; then continue; fi
    if keeps_crashing "$pod" "$info"; then continue; fi
    current="$current $(echo "$info" | grep -E '^(loading_loaded_bytes|raft_applied_index):')"
    if echo "$info" | grep -q '^raft_disk_full:1'; then continue; fi
    # A follower whose log ends before this one begins is receiving a snapshot, for which INFO has no counter.
    last="$(echo "$info" | sed -n 's/^raft_last_index://p')"
    if echo "$info" | grep -q '^raft_leader_id:[1-9]' && [ $((last + 1)) -lt "${first:-0}" ]; then current="$current $(date +%s)"; fi
  done
}

# During an upgrade, this script also runs in pods of an older chart.
: "${QUORUM_WAIT_MAX_SECONDS:=$QUORUM_WAIT_SECONDS}"
began="$(date +%s)"
changed_at="$began" previous=''
while quorum_needs_this_node; do
  read_progress
  now="$(date +%s)"
  [ "$current" = "$previous" ] || changed_at="$now"
  previous="$current"
  if [ $((now - changed_at)) -ge "$QUORUM_WAIT_SECONDS" ] || [ $((now - began)) -ge "$QUORUM_WAIT_MAX_SECONDS" ]; then break; fi
  echo "Delaying shutdown: this pod is needed for the quorum until the other pods are ready." >/proc/1/fd/1
  sleep 3
done
