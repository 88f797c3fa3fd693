#!/bin/sh
# ExecReload= of raftkv.service. Sends SIGHUP to the process $1 and waits for the outcome, so that `systemctl reload`
# returns once the new settings are in effect, and fails if the node rejects them.
set -eu

# The node creates this file after each SIGHUP. It is empty on success, and otherwise contains the error.
result="$RUNTIME_DIRECTORY/reload-result"
rm -f "$result"
kill -HUP "$1"
tenths=600
until [ -e "$result" ]; do
  tenths=$((tenths - 1))
  if [ "$tenths" -eq 0 ] || ! kill -0 "$1" 2>/dev/null; then
    echo "The node did not respond to SIGHUP. If it is just busy, it will reload its settings later." >&2
    exit 1
  fi
  sleep 0.1
done
cat "$result" >&2
[ ! -s "$result" ]
