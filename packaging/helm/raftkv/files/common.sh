#!/bin/sh
# The chart puts these lines before each of its scripts.
set -u

# probe POD PATH: succeeds if that pod answers its health check with 200.
probe() {
  curl --silent --fail --noproxy '*' --max-time 3 --output /dev/null "http://$1.$PODS_DOMAIN:8001$2"
}

# Prints how many pods are ready, not counting the one in $1, which may be empty.
count_ready() {
  ready=0
  for number in $(seq 0 $((REPLICAS - 1))); do
    if [ "$NAME-$number" != "$1" ] && probe "$NAME-$number" /readyz; then ready=$((ready + 1)); fi
  done
  echo "$ready"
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
  rclone --config=/dev/null --webdav-url="http://job.$NAME-restore.${PODS_DOMAIN#*.}:8080" --webdav-user=node "$@"
)
