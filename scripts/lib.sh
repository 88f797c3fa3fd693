# Functions for several scripts. To be sourced, not run, after set -euo pipefail.
# shellcheck shell=bash

ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"

say() { printf '%s\n' "$*"; }

# plural COUNT NOUN: prints "1 node" or "3 nodes".
plural() { if (($1 == 1)); then say "$1 $2"; else say "$1 $2s"; fi; }

die() {
  printf '%s: %s\n' "$(basename "$0")" "$*" >&2
  exit 1
}

COMPOSE_ADVICE="docker compose -f docker/docker-compose.yml up --build -d"
[[ "$OSTYPE" == linux* ]] ||
  die "RaftKV runs only on Linux. On macOS and Windows, start a cluster in containers: $COMPOSE_ADVICE"

has_apt() { command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; }

# The comment block at the head of the calling script is its manual.
usage() {
  awk 'NR == 1 { next } /^#/ { sub(/^# ?/, ""); print; next } { exit }' "$0"
}

# need_number --nodes "$value" MIN MAX
need_number() {
  if ! [[ "$2" =~ ^[1-9][0-9]{0,5}$ ]] || (($2 < $3 || $2 > $4)); then
    die "$1 must be a number from $3 to $4, not '$2'"
  fi
}

# Prints the absolute path of a folder, without symbolic links. The folder need not exist.
absolute() {
  # Not realpath -m, which BusyBox lacks.
  if [[ -e "$1" ]]; then
    readlink -f -- "$1"
  else
    local parent
    parent="$(absolute "$(dirname -- "$1")")"
    case "$(basename -- "$1")" in
      .) printf '%s\n' "$parent" ;;
      ..) dirname -- "$parent" ;;
      *) printf '%s/%s\n' "${parent%/}" "$(basename -- "$1")" ;;
    esac
  fi
}

# How many compilers to run at once: one for each core, if there are about 1.5 GiB of memory for each.
build_jobs() {
  local memory_mb jobs
  memory_mb="$(awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo)"
  jobs="$(nproc)"
  ((memory_mb / 1500 < jobs)) && jobs=$((memory_mb / 1500))
  printf '%s\n' "$((jobs < 1 ? 1 : jobs))"
}

# The tarball has these scripts beside finished programs, and no source.
[[ -e "$ROOT/CMakeLists.txt" ]] || : "${RAFTKV_BUILD_DIR:=$ROOT/bin}"

# The folder with raftkv-server and raftkv-cli.
build_dir() {
  printf '%s\n' "${RAFTKV_BUILD_DIR:-$ROOT/build}"
}

# Builds the binaries. RAFTKV_BUILD_DIR names a finished build instead; with RAFTKV_SKIP_BUILD=1 build/ is
# used as it is.
ensure_binaries() {
  local dir
  dir="$(build_dir)"
  if [[ -z "${RAFTKV_BUILD_DIR:-}" && "${RAFTKV_SKIP_BUILD:-0}" != 1 ]]; then
    [[ -x "$dir/raftkv-server" ]] ||
      say "Checking dependencies and building the server and client. This takes 4 to 10 minutes on two cores."
    "$ROOT/scripts/bootstrap.sh" build run
    "$ROOT/scripts/build.sh" release raftkv-server raftkv-cli
  fi
  for binary in raftkv-server raftkv-cli; do
    [[ -x "$dir/$binary" ]] ||
      die "$dir/$binary is missing; run scripts/build.sh, or unset RAFTKV_BUILD_DIR and RAFTKV_SKIP_BUILD"
  done
}

# Does anything accept connections on this port of 127.0.0.1?
port_taken() {
  (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null
}

# port_holder PORT: prints which process listens there, as " by redis-server (pid 12)". Prints nothing if this
# user can't see it.
port_holder() {
  local socket pid
  socket="$(awk -v port="$(printf ':%04X$' "$1")" '$2 ~ port && $4 == "0A" { print $10; exit }' \
    /proc/net/tcp /proc/net/tcp6 2>/dev/null || true)"
  [[ -n "$socket" ]] || return 0
  pid="$(find /proc/[0-9]*/fd -lname "socket:\[$socket\]" 2>/dev/null | head -n 1 | cut -d / -f 3 || true)"
  [[ -z "$pid" ]] || printf ' by %s (pid %s)\n' "$(<"/proc/$pid/comm")" "$pid"
}

# setting_in FILE NAME: prints the value of a setting in a file of settings; nothing if there is none.
setting_in() {
  [[ -r "$1" ]] || return 0
  sed -nE "s/(^|[[:blank:]])#.*//; s/[[:space:]]+\$//; s/^[[:space:]]*$2[[:space:]]*=[[:space:]]*//p" "$1"
}

# use_password FLAG...: reads the password of a server with these flags. Later requests of this script and of
# raftkv-cli use it.
use_password() {
  local file config password
  [[ -z "${RAFTKV_USER:-}" ]] || return 0 # then RAFTKV_PASSWORD is that user's
  config="$(printf '%s\n' "$@" | flag_in config)"
  file="$(printf '%s\n' "$@" | flag_in requirepass_file)"
  [[ -n "$file" ]] || file="$(setting_in "$config" requirepass_file)"
  password="$(setting_in "$config" requirepass)"
  [[ -z "$password" ]] || export RAFTKV_PASSWORD="$password"
  # If the file can't be read, the server reports it.
  [[ -r "$file" ]] || return 0
  IFS= read -r RAFTKV_PASSWORD <"$file" || true
  export RAFTKV_PASSWORD="${RAFTKV_PASSWORD%$'\r'}"
}

# use_tls FLAG...: if a server with these flags requires TLS, later requests use it. They show the server's own
# certificate, unless RAFTKV_CERT and RAFTKV_KEY name another one.
use_tls() {
  local config name
  local -A value=()
  config="$(printf '%s\n' "$@" | flag_in config)"
  for name in tls tls_cert_file tls_key_file tls_ca_cert_file; do
    value[$name]="$(printf '%s\n' "$@" | flag_in "$name")"
    [[ -n "${value[$name]}" ]] || value[$name]="$(setting_in "$config" "$name")"
  done
  [[ "${value[tls]}" == require ]] || return 0
  export RAFTKV_CERT="${RAFTKV_CERT:-${value[tls_cert_file]}}" RAFTKV_KEY="${RAFTKV_KEY:-${value[tls_key_file]}}"
  export RAFTKV_CACERT="${RAFTKV_CACERT:-${value[tls_ca_cert_file]:-${value[tls_cert_file]}}}"
}

# resp_ask PORT COMMAND: sends an inline command to that node. Descriptor 3 has the reply. Fails after two seconds.
resp_ask() {
  local password line login=""
  if [[ -n "${RAFTKV_PASSWORD:-}" ]]; then
    password="${RAFTKV_PASSWORD//\\/\\\\}"
    printf -v login 'AUTH "%s" "%s"\r\n' "${RAFTKV_USER:-default}" "${password//\"/\\\"}"
  fi
  if [[ -n "${RAFTKV_CERT:-}" ]]; then
    exec 3< <(printf '%s%s\r\nQUIT\r\n' "$login" "$2" |
      timeout 5 openssl s_client -quiet -connect "127.0.0.1:$1" -cert "$RAFTKV_CERT" -key "${RAFTKV_KEY:-}")
  else
    exec 3<>"/dev/tcp/127.0.0.1/$1" || return 1
    printf '%s%s\r\n' "$login" "$2" >&3 || return 1
  fi
  [[ -n "$login" ]] || return 0
  # The reply does not matter. A node without a password replies with an error here, and a wrong password makes
  # the next command fail.
  IFS= read -r -t 2 line <&3
}

# resp_line PORT COMMAND: prints the first line of the reply to an inline command. Fails after two seconds.
resp_line() {
  local line
  {
    resp_ask "$1" "$2" || return 1
    IFS= read -r -t 2 line <&3 || return 1
    exec 3<&- 3>&-
  } 2>/dev/null
  printf '%s\n' "${line%$'\r'}"
}

# Does the node on this port answer? Does it know a leader? (If so, CLUSTER LEADER returns an array.)
node_answers() { [[ "$(resp_line "$1" PING || true)" == "+PONG" ]]; }
node_knows_leader() { [[ "$(resp_line "$1" "CLUSTER LEADER" || true)" == \*[1-9]* ]]; }

# info_section PORT SECTION: prints the lines of that section of INFO; nothing if the node does not answer.
info_section() {
  local line
  {
    resp_ask "$1" "INFO $2" || return 0
    while IFS= read -r -t 2 line <&3; do
      line="${line%$'\r'}"
      # The section's last line is empty.
      [[ -z "$line" || "$line" == -* ]] && break
      printf '%s\n' "$line"
    done
    exec 3<&- 3>&-
  } 2>/dev/null
  return 0
}
# info_field PORT NAME: prints one field of INFO raft; nothing if the node does not answer.
info_field() { info_section "$1" raft | sed -n "s/^$2://p"; }

# Has the node on this port loaded its data, and does it know a leader?
node_serves() { node_answers "$1" && node_knows_leader "$1" && [[ "$(info_section "$1" persistence)" == *$'\nloading:0'* ]]; }

# io_progress PID: prints how much the process has read and written, in units so large that heartbeats and polling
# hardly count. The threads that maintain the log are omitted, because they keep working if the main thread hangs.
io_progress() {
  local thread
  for thread in "/proc/$1/task/"*; do
    grep -qE '^(standby|log-|rocksdb)' "$thread/comm" || awk '/^[rw]char:/ { print int($2 / 2 ^ 24) }' "$thread/io" || true
  done 2>/dev/null
}

# node_progress PID PORT [GOAL]: prints something that changes while the node loads its data, or applies the entries
# up to the index GOAL. Following the writes of clients beyond that index is not progress.
node_progress() {
  local persistence applied
  persistence="$(info_section "$2" persistence)"
  applied="$(info_field "$2" raft_applied_index)"
  [[ "$persistence" != *$'\nloading:0'* || "$applied" -lt "${3:-0}" ]] || return 0
  printf '%s\n' "$applied"
  # INFO has no counter for a snapshot that is being received.
  grep ^loading_loaded_bytes: <<<"$persistence" || io_progress "$1"
}

# wait_until SECONDS CONDITION PROGRESS [ARGUMENT...]: waits until the command CONDITION succeeds. That may take any
# time with enough data, so this fails only if the output of the command PROGRESS stays the same for SECONDS. Both
# commands get the arguments.
wait_until() {
  local changed_at=$SECONDS checked_at=$SECONDS previous="" current
  until "$2" "${@:4}"; do
    if ((SECONDS > checked_at)); then
      current="$("$3" "${@:4}")"
      checked_at=$SECONDS
      [[ "$current" == "$previous" ]] || changed_at=$checked_at
      previous="$current"
      ((checked_at - changed_at < $1)) || return 1
    fi
    sleep 0.05
  done
}

# Is this process a raftkv-server that has not ended? Its main thread may be a zombie while another thread still holds
# the ports and the lock on the data directory.
is_server() {
  local -a stat
  { read -ra stat <"/proc/$1/stat"; } 2>/dev/null || return 1
  local name="${stat[1]}" state="${stat[2]}" threads="${stat[19]}"
  [[ "$name" == "(raftkv-server)" && ("$state" != [ZX] || "$threads" -gt 1) ]]
}

has_exited() { ! is_server "$1"; }

# server_of NODE_DIR: prints the pid of the raftkv-server that uses this node's data. Fails if there is none.
# A server writes its pid into LOCK and keeps that file open. The pid alone is not enough: by now another
# process may have it.
server_of() {
  local pid file data
  if { read -r pid <"$1/data/LOCK"; } 2>/dev/null && [[ "$pid" =~ ^[0-9]+$ ]] && is_server "$pid"; then
    # The open files of another user's process can't be seen, so the pid must do.
    if [[ ! -r "/proc/$pid/fd" ]]; then
      printf '%s\n' "$pid"
      return 0
    fi
    for file in "/proc/$pid/fd"/*; do
      [[ "$file" -ef "$1/data/LOCK" ]] || continue
      printf '%s\n' "$pid"
      return 0
    done
  fi
  # A server that has just been started may not have written LOCK yet.
  { read -r pid <"$1/server.pid"; } 2>/dev/null && [[ "$pid" =~ ^[0-9]+$ ]] && is_server "$pid" || return 1
  data="$(flag_of "$pid" data_dir)"
  [[ -n "$data" && "$(absolute "$data")" == "$(absolute "$1/data")" ]] || return 1
  printf '%s\n' "$pid"
}

# flag_of PID NAME: prints the value of a server's flag.
flag_of() { tr '\0' '\n' 2>/dev/null <"/proc/$1/cmdline" | flag_in "$2"; }

# flag_in NAME: reads arguments, one in each line, and prints the value of --NAME=value or --NAME value. If the
# flag is there several times, the last value counts.
flag_in() {
  awk -v name="$1" '
    next_is_value { value = $0; next_is_value = 0; next }
    { sub(/^--?/, "") }
    $0 == name { next_is_value = 1 }
    index($0, name "=") == 1 { value = substr($0, length(name) + 2) }
    END { print value }'
}

# node_dirs DIR: prints the folders of its nodes, n1, n2, ..., in the order of their numbers.
node_dirs() {
  local dir
  for dir in "$1"/n[0-9]*; do
    [[ -d "$dir" ]] && printf '%s\n' "$dir"
  done | sort -V
}

# shard_dirs DIR: prints the folders of its shards, shard-1, shard-2, ...; nothing if the cluster has only one shard.
shard_dirs() {
  local dir
  for dir in "$1"/shard-[0-9]*; do
    if [[ -d "$dir" ]]; then printf '%s\n' "$dir"; fi
  done | sort -V
}

# cluster_runs DIR: does any of its nodes run?
cluster_runs() {
  local dir
  while IFS= read -r dir; do
    server_of "$dir" >/dev/null && return 0
  done < <(node_dirs "$1")
  return 1
}

# learn_members DIR PORT...: writes the members of the cluster into DIR/members, one per line:
# "id client_address peer_address". They come from the node at these ports whose log has the newest
# membership. Fails if none of these nodes knows a leader.
learn_members() {
  local dir="$1" port info index newest=-1 found=""
  shift
  for port in "$@"; do
    info="$(info_section "$port" raft)"
    index="$(sed -n 's/^raft_membership_index://p' <<<"$info")"
    if ! grep -q '^raft_leader_id:[1-9]' <<<"$info" || ((index <= newest)); then continue; fi
    newest="$index"
    found="$info"
  done
  [[ -n "$found" ]] || return 1
  sed -n 's/^raft_shard_id://p' <<<"$found" >"$dir/cluster.id"
  sed -nE 's/^raft_member[0-9]+:id=([0-9]+),role=[a-z]+,addr=([^,]+),peer_addr=(.+)$/\1 \2 \3/p' \
    <<<"$found" >"$dir/members"
}

source_version() { sed -nE 's/.*kRaftkvVersion\[\] = "(.*)";/\1/p' "$ROOT/server/command/core/version.h"; }

# The time of the last commit in Unix seconds, so that the same programs give the same package.
source_date() { say "${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || date +%s)}"; }

# Prints the URL of this machine's Debian mirror.
debian_mirror() {
  # shellcheck disable=SC2016  # apt expands it
  apt-get indextargets --no-release-info --format '$(REPO_URI)' | awk '/\/debian\/$/ && !found++; END { exit !found }' ||
    die "no Debian mirror found in the apt sources; add one, or run this script on Debian"
}

# debian_source SUITE PACKAGE[=VERSION]: unpacks a source package into the current folder. It uses an apt with its own
# state, because the machine's apt need not know source packages, nor this suite.
debian_source() {
  local state mirror status=0
  mirror="$(debian_mirror)"
  state="$(mktemp -d)"
  mkdir "$state"/{lists,cache}
  # The second command adds the suite's security updates, if the machine has them.
  # shellcheck disable=SC2016  # apt expands these
  { say "$mirror $1" && apt-get indextargets --format '$(REPO_URI) $(RELEASE)' 'Origin: Debian' "Codename: $1-security"; } |
    sort -u | sed 's,.*,deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] & main,' >"$state/sources.list"
  local apt=(apt-get -qq -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=-
    -o Dir::State::Lists="$state/lists" -o Dir::Cache="$state/cache" -o APT::Sandbox::User="$(id -un)")
  "${apt[@]}" update && "${apt[@]}" source --only-source "$2" || status=$?
  rm -r "$state"
  return "$status"
}

# bootstrap_debian SUITE FOLDER [OPTION ...]: installs a minimal Debian in the folder, unless it has one already. The
# options are for debootstrap.
bootstrap_debian() {
  local suite="$1" root="$2" mirror log
  # debootstrap removes its own folder when it has finished.
  if [[ ! -x "$root/usr/bin/apt" || -e "$root/debootstrap" ]]; then
    [[ -e "$root/debootstrap" || -z "$(ls -A "$root" 2>/dev/null)" ]] || die "$root is neither empty nor a Debian installation"
    mirror="$(debian_mirror)"
    say "Installing Debian $suite in $root"
    mkdir -p "$root"
    chmod 755 "$root"
    log="$(timeout 1800 debootstrap --variant=minbase "${@:3}" "$suite" "$root" "$mirror" 2>&1)" ||
      die "debootstrap failed: $(tail -n 20 <<<"$log")"
  fi
  grep -qw "$suite" "$root/etc/apt/sources.list" || die "$root contains a Debian release other than $suite"
  # The root is disposable, so dpkg may skip its syncs.
  say force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
  # How to reach the network depends on this machine.
  cp /etc/resolv.conf /etc/hosts "$root/etc/"
  apt-config dump Acquire::http Acquire::https Acquire::Check-Valid-Until >"$root/etc/apt/apt.conf.d/90machine"
  [[ ! -r /etc/ssl/certs/ca-certificates.crt ]] ||
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/machine-ca.crt"
}

# exec_python MODULE [ARGUMENT ...]: becomes a Python module of tests/. Debian's packages are installed only for
# Debian's own interpreter.
exec_python() {
  PYTHONPATH="$ROOT" exec /usr/bin/python3 -B -m "$@"
}
