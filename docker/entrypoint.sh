#!/bin/sh
# Runs the server with the container's arguments, as PID 1 so that it receives the container's signals.
#
#   docker run raftkv                       a single node: clients on port 7001, status page on port 8001
#   docker run raftkv --node_id=2 ...       pass flags to the server
#   docker run raftkv raftkv-cli status ... run another program
set -eu

case "${1:-}" in
  "" | -*) ;;
  *) exec "$@" ;;
esac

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
# in "$@" overrides the value set here.
exec raftkv-server \
  --protected_mode=false \
  --data_dir=/data/raftkv \
  --listen="$any:$(port "${RAFTKV_PORT:-}" 7001)" \
  --peer_listen="$any:$(port "${RAFTKV_PEER_PORT:-}" 17001)" \
  --http_listen="$any:$(port "${RAFTKV_HTTP_PORT:-}" 8001)" \
  "$@"
