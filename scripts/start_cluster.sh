#!/usr/bin/env bash
# Starts a cluster on this machine and waits until it serves clients. Nodes that are already running are left alone.
# If it has started all nodes, it makes the first one the leader.
#
#   scripts/start_cluster.sh [--nodes 5] [--port 7001] [--standalone 6379] [--sentinel 26379] [--dir run]
#                            [--shards 1] [--tls] [-- server flags]
#
#   --nodes N       number of nodes in a new cluster, 1 to 9
#   --port P        client port of the first node. Node i listens for clients on port P+i-1, and for peers on that
#                   port plus 10000 (minus 10000 if the peer ports would reach Linux's ephemeral port range)
#   --standalone P  node i also listens on the standalone port P+i-1, where the cluster looks like a single Redis
#                   server. If that port is in use, the node starts without it. 0 disables the standalone ports
#   --sentinel P    likewise for the ports that emulate Redis Sentinel, with the master name "mymaster". Only nodes
#                   with a standalone port get a Sentinel port
#   --dir DIR       directory for data, logs and PID files (DIR/n1 ... DIR/nN). It also contains DIR/cluster.secret,
#                   which the nodes use to authenticate each other
#   --shards S      number of shards; with more than one, applications need a cluster-aware client. Shard K runs in
#                   DIR/shard-K, has 3 nodes by default, and uses ports 10 higher than the previous shard. To add
#                   shards, run the script again with a higher S
#   --tls           require TLS for clients. Test certificates are generated in DIR/tls
#   -- ...          flags passed to every server, e.g. -- --read_mode=lease (see docs/reference/settings.md)
#
# If DIR already contains a cluster's data, that cluster is restarted with its current members. If some of its nodes
# are running, the rest are started with the same flags. If all of them are running, the script exits with code 1.
#
# The nodes share this machine's memory, so their --maxmemory limits add up to no more than a single node's default.
# They keep only 10 log entries from before a snapshot, so that even a short trial shows log compaction.
#
# In a source tree, the script first installs missing packages and builds into build/. Set RAFTKV_SKIP_BUILD=1 to use
# build/ as is, or RAFTKV_BUILD_DIR to use the binaries from another build. RAFTKV_START_TIMEOUT sets how many seconds
# to wait while no node makes progress (default: 30). To stop the cluster, run scripts/stop_cluster.sh.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"

nodes=""
port=""
standalone=6379
sentinel=26379
dir=run
shards=""
tls=0
server_flags=()
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --nodes | --port | --standalone | --sentinel | --dir | --shards)
      (($# >= 2)) || die "$1 requires a value"
      printf -v "${1#--}" %s "$2"
      shift 2
      ;;
    --tls) tls=1; shift ;;
    --nodes=* | --port=* | --standalone=* | --sentinel=* | --dir=* | --shards=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
    --) shift; server_flags=("$@"); break ;;
    *) die "unknown argument '$1' (put server flags after --); see --help" ;;
  esac
done
[[ -z "$nodes" ]] || need_number --nodes "$nodes" 1 9
[[ -z "$shards" ]] || need_number --shards "$shards" 1 32
[[ -z "$port" ]] || need_number --port "$port" 1024 55000
[[ "$standalone" == 0 ]] || need_number --standalone "$standalone" 1024 65000
[[ "$sentinel" == 0 ]] || need_number --sentinel "$sentinel" 1024 65000
timeout_s="${RAFTKV_START_TIMEOUT:-30}"
need_number RAFTKV_START_TIMEOUT "$timeout_s" 1 3600
dir="$(absolute "$dir")"
printf -v quoted_dir %q "$dir"

has_data() {
  local data
  for data in "$1"/n[0-9]*/data; do
    [[ -d "$data" ]] && return 0
  done
  return 1
}

# founder_count DIR and first_port DIR: the --nodes and --port with which that cluster was created.
founder_count() { tr ',' '\n' <"$1/cluster" | wc -l; }
first_port() { sed -E 's/^[^@]*@[^@]*:([0-9]+)@.*/\1/' "$1/cluster"; }

# say_next_steps CLIENT_COMMAND DIR_OF_NODES
say_next_steps() {
  local talks="$1" stop="scripts/stop_cluster.sh" page log
  [[ "$dir" == "$PWD/run" ]] || stop+=" --dir $quoted_dir"
  [[ -z "${RAFTKV_CACERT:-}" ]] || talks+=" --tls --cacert ${RAFTKV_CACERT#"$PWD/"}"
  command -v redis-cli >/dev/null || talks="any Redis client, such as $talks"
  say ""
  say "Connect with $talks"
  say "Stop the cluster with $stop"
  # The address of the status page is in the log, because its usual port may have been in use.
  # A log also has the addresses of earlier starts.
  page="$(for log in "$2"/n*/server.log; do grep -o 'https\?://[0-9.:]*/' "$log" | tail -n 1; done | sed -n 1p || true)"
  [[ -z "$page" ]] || say "Status page: $page"
}

# make_certificates DIR: an authority, and one certificate for all nodes. The key of the authority is not kept.
make_certificates() (
  umask 077
  mkdir -p "$1" && cd "$1"
  new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365)
  "${new[@]}" -subj "/CN=RaftKV trial authority" -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.crt &&
    "${new[@]}" -subj "/CN=RaftKV trial node" -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE \
      -addext subjectAltName=IP:127.0.0.1,DNS:localhost -keyout node.key -out node.crt &&
    rm ca.key
)

# --- several shards

all_run() {
  local home
  while IFS= read -r home; do server_of "$home" >/dev/null || return 1; done < <(node_dirs "$1")
}

# Runs this script for each shard, and joins those that are new.
start_shards() {
  local home number started=0 options flags=("${server_flags[@]}") new=() all=()
  ! has_data "$dir" || die "$dir contains a cluster that was started without --shards; use a different --dir, or delete the directory"
  for ((number = 1; number <= ${shards:-0}; number++)); do homes+=("$dir/shard-$number"); done
  mapfile -t homes < <(printf '%s\n' "${homes[@]}" | sort -Vu)
  ((${#homes[@]} == ${shards:-${#homes[@]}})) ||
    die "$dir has more shards than --shards $shards; run raftkv-cli shards remove, then stop that shard and delete its directory"
  if has_data "$dir/shard-1"; then
    nodes="${nodes:-$(founder_count "$dir/shard-1")}"
    port="${port:-$(first_port "$dir/shard-1")}"
    # New shards get the flags with which the others run.
    if cluster_runs "$dir/shard-1" && ((${#flags[@]} == 0)); then mapfile -d '' -t flags <"$dir/shard-1/flags"; fi
  fi
  ensure_binaries
  mkdir -p "$dir"
  printf '%s\n' "${#homes[@]}" >"$dir/shards"
  for home in "${homes[@]}"; do
    number="${home##*-}"
    if cluster_runs "$home" && all_run "$home"; then continue; fi
    options=(--nodes "${nodes:-3}" --port $((${port:-7001} + 10 * (number - 1))) --sentinel 0)
    options+=(--standalone $((number == 1 ? standalone : 0)))
    ((tls == 0)) || options+=(--tls)
    RAFTKV_SKIP_BUILD=1 "$0" --dir "$home" "${options[@]}" -- "${flags[@]}"
    started=1
  done
  mapfile -d '' -t flags <"$dir/shard-1/flags"
  use_password "${flags[@]}"
  use_tls "${flags[@]}"
  for home in "${homes[@]}"; do
    all+=("$(<"$home/addresses")")
    [[ -e "$home/joined" ]] || new+=("${all[-1]}")
  done
  ((started || ${#new[@]})) || die "a cluster is already running in $dir; stop it with scripts/stop_cluster.sh --dir $quoted_dir"
  if [[ ! -e "$dir/shard-1/joined" ]]; then
    "$(build_dir)/raftkv-cli" shards create "${all[@]}"
  else
    for home in "${new[@]}"; do "$(build_dir)/raftkv-cli" shards add "$home" --nodes "${all[0]}"; done
  fi
  touch "${homes[@]/%//joined}"
  printf '%s\n' "${all[0]}" >"$dir/addresses" # raftkv-cli discovers the other shards
  "$(build_dir)/raftkv-cli" shards --nodes "${all[0]}"
  port="${all[0]%%,*}"
  say_next_steps "redis-cli -c -p ${port##*:}" "$dir/shard-1"
}

mapfile -t homes < <(shard_dirs "$dir")
if ((${shards:-1} > 1 || ${#homes[@]})); then
  start_shards
  exit
fi

# If DIR is one shard of a cluster, it shares the secret, the certificates and the machine's memory with the others.
shard="" shared="$dir" shard_count=1
if [[ "${dir##*/}" =~ ^shard-([0-9]+)$ && -s "${dir%/*}/shards" ]]; then
  shard="${BASH_REMATCH[1]}" shared="${dir%/*}" shard_count="$(<"${dir%/*}/shards")"
fi

# --- the members

# The first members of the cluster, in the form of the flag --cluster.
founders=""
if [[ -r "$dir/cluster" ]] && has_data "$dir"; then
  founders="$(<"$dir/cluster")"
fi
if [[ -n "$founders" ]]; then
  old_nodes="$(founder_count "$dir")"
  old_port="$(first_port "$dir")"
  [[ "${nodes:-$old_nodes}" == "$old_nodes" && "${port:-$old_port}" == "$old_port" ]] ||
    die "$dir contains a different cluster ($(plural "$old_nodes" node), first port $old_port); omit --nodes and --port, use a different --dir, or delete the directory"
else
  nodes="${nodes:-5}"
  port="${port:-7001}"
  to_peer_port=10000
  outgoing="$(awk '{ print $1 }' /proc/sys/net/ipv4/ip_local_port_range 2>/dev/null || printf '32768\n')"
  ((port + nodes + 9999 < outgoing || port < 11024)) || to_peer_port=-10000
  for ((i = 1; i <= nodes; i++)); do
    client=$((port + i - 1))
    founders+="${founders:+,}$i@127.0.0.1:$client@127.0.0.1:$((client + to_peer_port))"
  done
fi

declare -A client_of=() peer_of=() # by id
read_members() {
  local id client peer
  client_of=()
  peer_of=()
  while read -r id client peer; do
    client_of[$id]="$client"
    peer_of[$id]="$peer"
  done
}
if [[ -s "$dir/members" ]] && has_data "$dir"; then
  read_members <"$dir/members"
else
  read_members < <(tr ',' '\n' <<<"$founders" | tr '@' ' ')
fi
ids() { printf '%s\n' "${!client_of[@]}" | sort -n; }
# Does this node belong into this folder? Its data are here, or it is a first member that has no data yet.
is_local() { [[ -d "$dir/n$1/data" || ",$founders" == *",$1@${client_of[$1]}@"* ]]; }

# Check this before anything is built or written.
missing=()
for i in $(ids); do
  is_local "$i" && ! server_of "$dir/n$i" >/dev/null && missing+=("$i")
done
((${#missing[@]})) || die "a cluster is already running in $dir; stop it with scripts/stop_cluster.sh --dir $quoted_dir"
for i in "${missing[@]}"; do
  for taken in "${client_of[$i]##*:}" "${peer_of[$i]##*:}"; do
    port_taken "$taken" && die "port $taken, which node $i needs, is already in use$(port_holder "$taken"); use a different --port"
  done
done

ensure_binaries
server="$(build_dir)/raftkv-server"
mkdir -p "$dir" || die "specify a writable directory with --dir"
printf '%s\n' "$founders" >"$dir/cluster"
# By this secret the nodes recognize each other. A node that is added by hand needs it, too.
secret="$shared/cluster.secret"
[[ -s "$secret" ]] || (umask 077 && head -c 32 /dev/urandom | base64 >"$secret")
earlier_flags=()
if [[ -s "$dir/flags" ]] && has_data "$dir"; then mapfile -d '' -t earlier_flags <"$dir/flags"; fi
if cluster_runs "$dir" && ((${#server_flags[@]} == 0)); then server_flags=("${earlier_flags[@]}"); fi
((tls == 0)) || command -v openssl >/dev/null || die "--tls requires openssl; install it first"
if ((tls)) && [[ " ${server_flags[*]}" != *" --tls_cert_file"* ]]; then
  [[ -s "$shared/tls/node.crt" ]] || problem="$(make_certificates "$shared/tls" 2>&1)" || die "could not generate certificates: $problem"
  server_flags=(--tls=require --tls_auth_clients=optional --tls_ca_cert_file="$shared/tls/ca.crt"
    --tls_cert_file="$shared/tls/node.crt" --tls_key_file="$shared/tls/node.key" "${server_flags[@]}")
fi
dropped=()
for flag in "${earlier_flags[@]}"; do
  [[ " ${server_flags[*]} " == *" $flag "* ]] || dropped+=("$flag")
done
((${#dropped[@]} == 0)) ||
  say "Warning: these flags from the previous start are no longer set: ${dropped[*]} (to keep them, specify them after --)"
: >"$dir/flags"
((${#server_flags[@]} == 0)) || printf '%s\0' "${server_flags[@]}" >"$dir/flags"
use_password "${server_flags[@]}"
use_tls "${server_flags[@]}"

# --- starting

declare -A pid_of=() # of the nodes that this script has started, by id
declare -A dead=()   # started nodes that have ended by themselves, by id
# is_available OPTION FIRST_PORT ID: whether that node can have its port of the option.
is_available() {
  (($2)) || return 1
  port_taken $(($2 + $3 - 1)) || return 0
  say "Port $(($2 + $3 - 1)) is in use; starting node $3 without it (use $1 to choose other ports)."
  return 1
}

start_node() {
  local id="$1" home="$dir/n$1" who percent=$((40 / ${#client_of[@]} / shard_count))
  if [[ ",$founders" == *",$id@"* ]]; then
    who=(--cluster="$founders")
  else
    who=(--join --shard_id="$(<"$dir/cluster.id")")
  fi
  if [[ -n "$shard" ]]; then
    # Shard k prefers node k, so that the leaders would be on different machines.
    who+=(--shard="$shard" --leader_priority=$(((id - shard) % ${#client_of[@]} == 0 ? 100 : 10)))
  fi
  mkdir -p "$home"
  if is_available --standalone "$standalone" "$id"; then
    who+=(--standalone_listen="127.0.0.1:$((standalone + id - 1))")
    if is_available --sentinel "$sentinel" "$id"; then who+=(--sentinel_listen="127.0.0.1:$((sentinel + id - 1))"); fi
  fi
  # The server gets its own session, so that it goes on after the end of this script and after Ctrl-C.
  setsid "$server" --node_id="$id" --listen="${client_of[$id]}" --peer_listen="${peer_of[$id]}" \
    "${who[@]}" --cluster_secret_file="$secret" --data_dir="$home/data" --log_tail_entries=10 \
    --maxmemory="$((percent > 0 ? percent : 1))%" "${server_flags[@]}" </dev/null >>"$home/server.log" 2>&1 &
  pid_of[$id]=$!
  printf '%s\n' "$!" >"$home/server.pid"
}

end_node() {
  kill "$2" "${pid_of[$1]}" 2>/dev/null || true
  wait "${pid_of[$1]}" 2>/dev/null || true
  unset "pid_of[$1]"
  rm -f "$dir/n$1/server.pid"
  # If the node has no data, for example because of a wrong flag, remove its folder.
  if [[ ! -d "$dir/n$1/data" ]]; then
    rm -f "$dir/n$1/server.log"
    rmdir "$dir/n$1" 2>/dev/null || true
  fi
}

# Prints the end of the log of a node that has ended.
report_dead() {
  local log="$dir/n$1/server.log"
  printf '%s: node %s exited during startup; last lines of its log%s:\n' "$(basename "$0")" "$1" \
    "$([[ ! -d "$dir/n$1/data" ]] || printf ' (%s)' "$log")" >&2
  tail -n 12 "$log" | sed 's/^/    /' >&2
}

# The members may have changed since DIR/members was written. Stops nodes that are not members any more, and
# starts new members whose data are here.
follow_members() {
  local i ports=()
  for i in $(ids); do ports+=("${client_of[$i]##*:}"); done
  learn_members "$dir" "${ports[@]}" || return 0
  read_members <"$dir/members"
  for i in "${!pid_of[@]}"; do
    [[ -z "${client_of[$i]:-}" ]] || continue
    say "Node $i is no longer a cluster member; you can delete its data in $dir/n$i."
    end_node "$i" -TERM
  done
  for i in $(ids); do
    if is_local "$i" && [[ -z "${pid_of[$i]:-}${dead[$i]:-}" ]] && ! server_of "$dir/n$i" >/dev/null; then
      start_node "$i"
    fi
  done
}

say "Starting $(plural "${#missing[@]}" node) in $dir"
for i in "${missing[@]}"; do start_node "$i"; done

# Sets $silent to the nodes that do not serve yet, and $leader to 1 if any node does.
all_started() {
  local i port before
  silent=()
  leader=0
  for i in $(ids); do
    if [[ -n "${pid_of[$i]:-}" ]] && ! kill -0 "${pid_of[$i]}" 2>/dev/null; then
      report_dead "$i"
      end_node "$i" -KILL
      dead[$i]=1
    fi
    if [[ -n "${dead[$i]:-}" ]] || ! is_local "$i"; then continue; fi
    port="${client_of[$i]##*:}"
    if node_serves "$port"; then leader=1; else silent+=("$i"); fi
  done
  ((${#pid_of[@]})) || ((leader)) || die "the cluster did not start"
  ((leader)) || return 1
  before="${!client_of[*]} ${!pid_of[*]}"
  follow_members
  ((${#silent[@]} == 0)) && [[ "$before" == "${!client_of[*]} ${!pid_of[*]}" ]]
}
start_progress() {
  local i address
  for i in "${silent[@]}"; do
    address="${client_of[$i]:-}" # empty if it has just turned out to be no member
    node_progress "$(server_of "$dir/n$i")" "${address##*:}"
  done
}
if ! wait_until "$timeout_s" all_started start_progress && ((!leader)); then
  for i in "${!pid_of[@]}"; do end_node "$i" -KILL; done
  die "no leader was elected, and no node made progress for $timeout_s s; see $dir/n*/server.log"
fi

addresses=""
for i in $(ids); do addresses+="${addresses:+,}${client_of[$i]}"; done
printf '%s\n' "$addresses" >"$dir/addresses"
if [[ -z "$shard" ]]; then
  # Only the leader's client port serves clients that do not follow redirects.
  if ((${#pid_of[@]} == ${#client_of[@]} && ${#silent[@]} == 0)); then
    problem="$("$(build_dir)/raftkv-cli" transfer --to "$(ids | sed -n 1p)" --nodes "$addresses" 2>&1)" || say "$problem"
  fi
  "$(build_dir)/raftkv-cli" status --nodes "$addresses"
  port="${addresses%%,*}"
  talks="redis-cli -c -p ${port##*:}"
  for i in $(ids); do
    # The node may have been running before this script started.
    pid="$(server_of "$dir/n$i")" || continue
    address="$(tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's/^--standalone_listen=//p' | tail -n 1)" || continue
    [[ -n "$address" ]] || continue
    talks="redis-cli -p ${address##*:}"
    break
  done
  say_next_steps "${talks% -p 6379}" "$dir"
fi
if ((${#silent[@]} || ${#dead[@]})); then
  die "these nodes are not serving clients: ${silent[*]} ${!dead[*]}; see $dir/n*/server.log"
fi
