#!/bin/sh
# Runs the server with the container's arguments, as PID 1 so that it receives the container's signals.
#
#   docker run raftkv                       a single node: clients on ports 6379 and 7001, status page on port 8001
#   docker run raftkv --node_id=2 ...       pass flags to the server
#   docker run raftkv redis-server ...      pass the arguments of redis-server or valkey-server
#   docker run raftkv raftkv-cli status ... run another program
#
# In the image, redis-server and valkey-server are links to this script.
set -eu

name="${0##*/}"
case "$name" in
  redis-server | valkey-server) ;;
  *)
    case "${1:-}" in
      redis-server | valkey-server) name="$1"; shift ;;
      "" | -* | *.conf) ;;
      *) exec "$@" ;;
    esac
    ;;
esac

case "$*" in
  --version | -v) exec bash -c 'exec -a "$0" raftkv-server --version' "$name" ;;  # the output depends on the name
esac

# The tag "redis" starts as root. The server runs as the volume's owner, so that the old image can still use the volume.
# Without the capabilities to change its user, as with "cap_drop: ALL", it stays root, as Redis does.
if [ -n "${RAFTKV_DROP_PRIVILEGES:-}" ] && [ "$(id -u)" = 0 ] && setpriv --reuid 999 --regid 999 --clear-groups true; then
  owner="$(stat -c %u:%g /data)"
  [ "${owner%:*}" != 0 ] || owner=999:999
  [ "${owner#*:}" != 0 ] || owner="${owner%:*}:999"
  # This fails for read-only files, or without CAP_CHOWN. The server reports any file that it needs and cannot use.
  find /data -xdev ! -user "${owner%:*}" -execdir chown -h "$owner" {} + || true
  exec setpriv --reuid "${owner%:*}" --regid "${owner#*:}" --clear-groups --no-new-privs redis-server "$@"
fi
if [ ! -w /data ] && [ ! -e /data/raftkv ]; then
  echo "This user cannot write to /data. For a volume of Redis or Valkey, use the image's tag 'redis', or --user." >&2
fi

# If a Service named raftkv exists, Kubernetes sets variables such as RAFTKV_PORT to tcp://HOST:PORT.
port() {
  case "$1" in
    "" | *[!0-9]*) echo "$2" ;;
    *) echo "$1" ;;
  esac
}

# An IPv6 socket also accepts IPv4 connections. Scope 00 marks a global address.
any=0.0.0.0
if grep -qsE '^([0-9a-f]+ ){3}00 ' /proc/net/if_inet6; then any='[::]'; fi

# Protected mode serves only loopback clients, and the loopback address is unreachable from outside the container.
# Access for clients and HTTP is therefore controlled by the container's network and by --requirepass_file. A flag
# or a redis.conf in "$@" overrides the value set here.
export RAFTKV_IMAGE_FLAGS
RAFTKV_IMAGE_FLAGS="--protected_mode=false
  --data_dir=/data/raftkv
  --listen=$any:$(port "${RAFTKV_PORT:-}" 7001)
  --peer_listen=$any:$(port "${RAFTKV_PEER_PORT:-}" 17001)
  --http_listen=$any:$(port "${RAFTKV_HTTP_PORT:-}" 8001)"
set -f
# shellcheck disable=SC2086 # a list of arguments, as in Valkey's image
exec raftkv-server "$@" ${VALKEY_EXTRA_FLAGS:-}
