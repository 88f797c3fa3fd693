#!/bin/sh
# The chart puts these lines before each of its scripts.
set -u

# use_shard NUMBER: sets $NAME, with which the names of that shard's pods begin.
use_shard() {
  NAME="$RELEASE-s$1"
  [ "$1" != 1 ] || NAME="$RELEASE"
}
use_shard "${SHARD:-1}"

pods() {
  seq -f "$NAME-%g" 0 $((REPLICAS - 1))
}

# in_list WORD WORDS
in_list() {
  case " $2 " in *" $1 "*) [ -n "$1" ] ;; *) false ;; esac
}

# probe POD PATH: succeeds if that pod answers its health check with 200.
probe() {
  curl --silent --fail --noproxy '*' --max-time 3 --output /dev/null "http://$1.$PODS_DOMAIN:8001$2"
}

# is_ready POD: the node has a leader and its data, although its shard may have yet to join the others.
is_ready() {
  probe "$1" '/readyz?exclude=shard'
}

# Prints how many pods of the shard are ready, not counting the one in $1, which may be empty.
count_ready() {
  ready=0
  for pod in $(pods); do
    if [ "$pod" != "$1" ] && is_ready "$pod"; then ready=$((ready + 1)); fi
  done
  echo "$ready"
}

# Prints the pod that leads the shard. Fails if there is none.
leader() {
  for pod in $(pods); do
    if probe "$pod" /leader; then echo "$pod" && return; fi
  done
  return 1
}

# info_of POD: the lines of its INFO about Raft, keys and loading. Fails if it does not answer, or refuses the login.
info_of() {
  REDISCLI_AUTH="$(head -n 1 "$RAFTKV_PASSWORD_FILE")" timeout 10 redis-cli -h "$1.$PODS_DOMAIN" -p 7001 --user "$RAFTKV_USER" \
    ${RAFTKV_CACERT:+--tls --cacert "$RAFTKV_CACERT"} ${RAFTKV_CERT:+--cert "$RAFTKV_CERT" --key "$RAFTKV_KEY"} \
    INFO raft keyspace persistence server 2>/dev/null | tr -d '\r' | grep -E '^(raft_|db|loading_|run_id:)'
}

# A key for the purpose $1 that the restore job and the nodes can derive, and nobody else.
restore_key() {
  { echo "$1 $RESTORE" && cat /etc/raftkv/auth/password; } | sha256sum | cut -c 1-64
}

# transfer REMOTE ARGUMENTS...: rclone, with the encrypted folder that the restore job serves as :crypt:.
transfer() (
  RCLONE_CRYPT_PASSWORD="$(restore_key encryption | rclone obscure -)"
  RCLONE_WEBDAV_PASS="$(restore_key login | rclone obscure -)"
  export RCLONE_CRYPT_PASSWORD RCLONE_WEBDAV_PASS RCLONE_CRYPT_REMOTE="$1"
  shift
  rclone --config=/dev/null --webdav-url="http://job.$RELEASE-restore.${PODS_DOMAIN#*.}:8080" --webdav-user=node "$@"
)
