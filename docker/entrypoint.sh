#!/bin/sh
# Runs the server with the container's arguments, as process 1, so that its signals arrive.
#
#   docker run raftkv                       one node, clients on port 7001, its page on 8001
#   docker run raftkv --node_id=2 ...       the server's own flags
#   docker run raftkv raftkv-cli status ... another program
set -eu

case "${1:-}" in
  "" | -*) ;;
  *) exec "$@" ;;
esac

# Beside a Service named raftkv, Kubernetes sets such variables to tcp://HOST:PORT.
port() {
  case "$1" in
    "" | *[!0-9]*) echo "$2" ;;
    *) echo "$1" ;;
  esac
}

# A socket for IPv6 takes IPv4, too. The scope 00 is that of a global address.
any=0.0.0.0
if grep -qsE '^([0-9a-f]+ ){3}00 ' /proc/net/if_inet6; then any='[::]'; fi

# Nobody outside of a container reaches its loopback address, and in protected mode the server would answer nobody
# else. So the container's network decides who may connect, and --requirepass_file, for clients and for HTTP. If a
# flag is given again in "$@", that value counts.
exec raftkv-server \
  --protected_mode=false \
  --data_dir=/data/raftkv \
  --listen="$any:$(port "${RAFTKV_PORT:-}" 7001)" \
  --peer_listen="$any:$(port "${RAFTKV_PEER_PORT:-}" 17001)" \
  --http_listen="$any:$(port "${RAFTKV_HTTP_PORT:-}" 8001)" \
  "$@"
