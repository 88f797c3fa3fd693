# shellcheck shell=sh
# Process 1 of a node's container. It does what systemd and raftkv-recover do for the package.

data=/data/raftkv
dump="$data/.restore.rdb" # the server imports this file, and then deletes it
leaving="$data.leaving"   # the old shard ID, until this node has left the old cluster completely
auth=/etc/raftkv/auth

# After a failed sync, the kernel may still show bytes that the disk does not have. /tmp lasts as long as the pod.
if [ -e /tmp/sync-failed ]; then
  echo "A write to this node's volume failed, so the node will not restart. If other pods of this shard are ready," \
    "delete this pod and its volume claim; the cluster will then replace the node. Otherwise, keep the claim, which may" \
    "hold the only copy of the data: check the volume, and then delete only the pod." >&2
  exit 74
fi

# Kubernetes updates this file in a running pod. A rolling update could not bring it to pods that have no quorum.
read_cluster_file() {
  cluster_file="$(cat /etc/raftkv/cluster.env)"
  eval "$cluster_file"
}

# Prints the shard ID stored on the volume, or nothing.
stored_cluster() {
  grep -ahs -m 1 -E '^shard_id [0-9a-f]{40}$' "$data/IDENTITY" | cut -d ' ' -f 2
}

has_old_cluster() {
  in_list "$(stored_cluster)" "$OLD_CLUSTER" || in_list "$(cat "$leaving" 2>/dev/null)" "$OLD_CLUSTER"
}

# An empty shard 1 must not serve all slots. But the nodes of a running cluster must keep serving when shards are added,
# so only a volume that has started empty in a sharded release waits.
waits_to_join() {
  [ "${SHARDS:-1}" != 1 ] || { rm -f "$data.sharded"; return 1; }
  [ -n "$(stored_cluster)" ] || : >"$data.sharded"
  # Images before release 1.2 lack the setting.
  [ -e "$data.sharded" ] && raftkv-server --help | grep -q -e --wait_to_join
}

# Becomes the server. It must be the last command of a subshell.
exec_server() {
  # A socket for IPv6 takes IPv4, too.
  case "$POD_IPS" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
  priority="$(echo "$LEADER_PRIORITIES " | cut -d ' ' -f "$((${POD_NAME##*-} + 1))")"
  [ ! -e "$dump" ] || BOOTSTRAP="$dump"
  ! waits_to_join || set -- --wait_to_join "$@"
  exec raftkv-server --config=/etc/raftkv/raftkv.conf --node_name="$POD_NAME" --announce="$POD_NAME.$PODS_DOMAIN" \
    --listen="$any:7001" --peer_listen="$any:17001" --http_listen="$any:8001" --standalone_listen="$any:6379" \
    --sentinel_listen="$any:26379" --peers="$PEERS" --bootstrap="$BOOTSTRAP" ${priority:+"--leader_priority=$priority"} "$@"
}

# --- recovery ---

# Succeeds once this node has the file of the restore job.
fetch_dump() {
  [ -n "$RESTORE" ] && getent hosts "job.$RELEASE-restore.${PODS_DOMAIN#*.}" >/dev/null || return 1
  echo "Downloading the restored data."
  mkdir -p "$data" && transfer :webdav: copyto ":crypt:$SHARD.rdb" "$dump.part" && sync "$dump.part" &&
    transfer :webdav: touch ":crypt:fetched-$POD_NAME" && echo "$RESTORE" >"$dump.id" && mv "$dump.part" "$dump"
}

# The file of an earlier attempt must not become the cluster, unless bootstrapping from it has begun.
drop_outdated_dump() {
  [ "$(cat "$dump.id" 2>/dev/null)" != "$RESTORE" ] || return 0
  grep -aqsx 'import pending' "$data/IDENTITY" || rm -f "$dump" "$dump.part"
}

# The cluster in recovery.oldCluster never runs again. Its data stay in place until there is something to replace them.
leave_old_cluster() {
  ! has_old_cluster || echo "Shard ID $(stored_cluster) is listed in recovery.oldCluster. Waiting for its replacement."
  while has_old_cluster; do
    if in_list "$POD_NAME" "$SURVIVOR"; then
      # The command changes the id first. After a crash it must run again nevertheless.
      [ -s "$leaving" ] || stored_cluster >"$leaving" || return
      sync "$leaving" "${data%/*}" && (exec_server --force_new_cluster --yes_i_accept_data_loss) || return
      break
    elif [ -e "$dump" ] || fetch_dump || [ "$(count_ready "$POD_NAME")" -gt 0 ]; then
      (exec_server --set_data_aside) || return
      break
    else
      sleep 2
      read_cluster_file
    fi
  done
  [ ! -e "$leaving" ] || { rm "$leaving" && sync "${data%/*}"; }
}

# --- users ---

# user_line NAME FILE RULES: prints the rules of a user with the passwords in that file, if there is such a file.
user_line() {
  [ -s "$2" ] || return 0
  printf '%s reset on' "$1"
  grep . "$2" | while IFS= read -r password; do printf ' #%.64s' "$(printf %s "$password" | sha256sum)"; done
  echo " $3"
}

user_lines() {
  [ "$RAFTKV_USER" = default ] || user_line "$RAFTKV_USER" "$auth/password" '~* &* +@all'
  while read -r user rules; do user_line "$user" "$auth/$user-password" "$rules"; done </etc/raftkv/users
}

# send_users USER FILE: sets the users in the cluster, logged in with the first password in that file.
send_users() {
  replies="$(user_lines | sed 's/^/ACL SETUSER /' | REDISCLI_AUTH="$(head -n 1 "$2")" redis-cli -s /tmp/raftkv.sock --user "$1" 2>&1)" &&
    ! printf %s "$replies" | grep -qvx OK
}

# A restored cluster has the passwords of its backup, which the Secret may not have. The leader then lets the operator in.
send_users_as_operator() {
  od -An -N 32 -v -tx1 /dev/urandom | tr -d ' \n' >"$data/operator_password"
  kill -HUP "$server"
  sleep 1 # if the node has not reloaded by then, the next attempt follows
  send_users operator "$data/operator_password"
  sent=$?
  rm "$data/operator_password"
  kill -HUP "$server"
  return "$sent"
}

# $users: due, refused (only the leader can go on), or set.
set_users() {
  # A shard that has joined gets them from shard 1.
  if [ "$users" != set ] && [ "$SHARD" != 1 ] && probe "$POD_NAME" /readyz; then users="set"; fi
  case "$users" in
    due)
      # A shard that has yet to join takes no users, except from the operator. The join job only needs its login.
      if ! probe "$POD_NAME" /readyz; then
        is_ready "$POD_NAME" && ! info_of "$POD_NAME" >/dev/null || return 0
      fi
      if send_users "$RAFTKV_USER" "$auth/password"; then users="set"; else users=refused; fi
      ;;
    refused)
      probe "$POD_NAME" /leader || return 0
      if send_users "$RAFTKV_USER" "$auth/password" || send_users_as_operator; then users="set"; fi
      ;;
  esac
}

# --- beside the server ---

# An archiver that can't start or log in can't tell the cluster about itself, and the doctor would miss no backup.
announce_backup() {
  [ "$users" = set ] && [ "$BACKUP" != "$announced" ] || return 0
  [ -z "$announced" ] || raftkv-cli backup end "$announced" --shard "$SHARD"
  announced=
  [ -z "$BACKUP" ] || raftkv-cli backup expect "$BACKUP" --shard "$SHARD" || return 0
  announced="$BACKUP"
}

# Returns when the server must start anew. The server itself notices new certificates and a new cluster secret.
watch() {
  users=due
  announced=
  started_with="$cluster_file"
  while sleep 2; do
    current="$(tail "$auth"/*password)"
    if [ "$current" != "$passwords" ]; then
      passwords="$current"
      users=due
      kill -HUP "$server"
    fi
    read_cluster_file
    set_users
    announce_backup
    ! has_old_cluster || return 0
    if [ -z "$(stored_cluster)" ]; then
      [ "$cluster_file" = "$started_with" ] || return 0
      [ -e "$dump" ] || ! fetch_dump || return 0
    fi
  done
}

umask 077
rm -f "$data/operator_password"
passwords="$(tail "$auth"/*password)"
# For a node that has no cluster, and for a new cluster.
user_lines | sed 's/^/user /' >/tmp/users.acl
read_cluster_file
stored_cluster | sed 's/^/This volume holds data for shard ID /'
drop_outdated_dump
trap 'exit 0' TERM INT
leave_old_cluster &
wait $! || exit
read_cluster_file

exec_server &
server=$!
# The pod's grace period is hours long for the sake of stop.sh. A hung node must not use it up.
trap 'kill -TERM "$server"; { sleep $((QUORUM_WAIT_SECONDS + 45)) && kill -KILL "$server"; } &' TERM INT
trap 'kill -HUP "$server"' HUP
{ watch && echo "Restarting the container to apply the new values." && kill -TERM $$; } &

# A signal ends a wait.
while wait "$server"; code=$?; kill -0 "$server" 2>/dev/null; do :; done
[ "$code" != 74 ] || : >/tmp/sync-failed
exit "$code"
