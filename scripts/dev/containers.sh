#!/usr/bin/env bash
# Tests the container image and docker/docker-compose.yml, with Podman instead of Docker. The cluster must serve
# clients, also after its leader is killed. The killed node must come back by itself, and exit cleanly at the end.
# The application of docker-compose.sidecar.yml must not notice the failover.
# The image must also replace those of Redis and Valkey (tests/containers/replace_image_test.py).
#
#   scripts/dev/containers.sh [--base IMAGE | --debootstrap] [--built] [--keep]
#
#   --base IMAGE    build on this image of Debian 13 instead of the one that docker/Dockerfile names
#   --debootstrap   build on an image of Debian 13 that is made here, for machines that reach no registry
#   --built         use the images raftkv:latest and raftkv:redis as they are
#   --keep          leave the cluster running
#
# Needs root and micromamba, and installs Podman. The ports that docker-compose.yml publishes must be free.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

base=()
built=false
keep=false
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --base) (($# >= 2)) || die "--base needs an image"; base=(--build-arg "BASE=$2"); shift 2 ;;
    --debootstrap) base=(--build-arg BASE=localhost/raftkv-debian:13); shift ;;
    --built) built=true; shift ;;
    --keep) keep=true; shift ;;
    *) die "unknown argument '$1'; see --help" ;;
  esac
done
((EUID == 0)) || die "needs root, for Podman's networks"
"$ROOT/scripts/bootstrap.sh" run test containers

nodes=(1 2 3 4 5)
work="$(mktemp -d)"
started=false
end() {
  if $started && ! $keep; then
    {
      podman rm --force --volumes raftkv_secret_1 raftkv-app || true
      compose down --volumes || true
      podman network rm raftkv_default || true
    } >>"$work/compose.log" 2>&1
  fi
  rm -rf "$work"
}
trap end EXIT

# Use runc, because crun refuses machines with control groups of both versions. Podman and docker-compose.yml ask for
# more open files and processes than root may have on some machines, so lower these limits.
files="$(ulimit -Hn)"
[[ "$files" != unlimited ]] && ((files < 65536)) || files=65536
processes=4096
cat >"$work/containers.conf" <<END
[containers]
default_ulimits = ["nofile=$files:$files", "nproc=$processes:$processes"]
[engine]
runtime = "runc"
END
export CONTAINERS_CONF="$work/containers.conf"
# This script runs the health check itself. Podman needs systemd to repeat it.
[[ -d /run/systemd/system ]] || export DISABLE_HC_SYSTEMD=true
{
  say "services:"
  for i in "${nodes[@]}"; do say "  n$i: {ulimits: {nofile: $files, nproc: $processes}}"; done
  say "  secret: {ulimits: {nofile: $files, nproc: $processes}}"
} >"$work/limits.yml"
compose() {
  podman-compose -p raftkv -f "$ROOT/docker/docker-compose.yml" -f "$ROOT/docker/docker-compose.sidecar.yml" -f "$work/limits.yml" "$@"
}

make_debian() {
  bootstrap_debian trixie "$work/debian"
  tar -C "$work/debian" -cf - . |
    podman import --quiet --change ENV=MAMBA_SSL_VERIFY=/etc/ssl/machine-ca.crt - localhost/raftkv-debian:13 >/dev/null
  rm -rf "$work/debian"
}

build_image() {
  if [[ "${base[*]}" == *localhost/raftkv-debian:13 ]] && ! podman image exists localhost/raftkv-debian:13; then
    make_debian
  fi
  # Podman cannot resolve the short name of micromamba's image.
  install -D "$(command -v micromamba)" "$work/micromamba/bin/micromamba" || die "needs micromamba; see https://mamba.readthedocs.io"
  tar -C "$work/micromamba" -cf - . | podman import --quiet - localhost/raftkv-micromamba >/dev/null
  # The ordinary build, as in the Compose file. With this cache the next build compiles only changed files.
  local cache="${XDG_CACHE_HOME:-$HOME/.cache}/raftkv-image"
  mkdir -p "$cache"
  say "== The image"
  # Podman's own image format can't hold the health check.
  local build=(podman build --format docker --volume "$cache:/root/.cache/ccache" "${base[@]}" --build-arg DEB_BUILD_OPTIONS=nopgo
    --build-arg MICROMAMBA=localhost/raftkv-micromamba -f "$ROOT/docker/Dockerfile")
  "${build[@]}" -t raftkv "$ROOT"
  "${build[@]}" --target redis -t raftkv:redis "$ROOT"
}

# within SECONDS ERROR COMMAND...: repeats the command until it succeeds. After so many seconds, fails with ERROR.
within() {
  local deadline=$((SECONDS + $1)) what="$2"
  shift 2
  until "$@" >"$work/last" 2>&1; do
    if ((SECONDS >= deadline)); then
      tail -n 20 "$work/compose.log" >&2
      podman ps --all >&2
      die "$what: $(tail -n 5 "$work/last")"
    fi
    sleep 0.2
  done
}

# On the host, each node looks like a single Redis: n1 on port 6379, n2 on 6380, ...
writes() { [[ "$(resp_line $((6378 + $1)) "SET $2 $3")" == "+OK" ]]; }
reads() { [[ "$(redis-cli -p $((6378 + $1)) GET "$2")" == "$3" ]]; }
# Reads with a client that knows the cluster, in another container of the same network.
reads_inside() {
  [[ "$(podman run --rm --network raftkv_default raftkv raftkv-cli get "$1" --nodes n1:7001,n2:7001,n3:7001)" == *"$2"* ]]
}
healthy() { podman healthcheck run "raftkv-n$1"; }
# The page of this node on the host must show a leader, and link to the pages of all nodes there.
shows_page() {
  local status i
  status="$(curl -fsS "http://127.0.0.1:$((8000 + $1))/api/status")" || return
  [[ "$status" =~ \"leader\":[1-5] ]] || return
  for i in "${nodes[@]}"; do [[ "$status" == *"\"page\":\"http://127.0.0.1:$((8000 + i))/\""* ]] || return; done
}
# A web site whose name resolves to this machine must not read it.
refuses_strangers() {
  [[ "$(curl -s -o /dev/null -w '%{http_code}' -H 'Host: rebind.example' "http://127.0.0.1:$((8000 + $1))/metrics")" == 403 ]]
}
caught_up() { [[ "$(info_field $((7000 + $1)) raft_applied_index)" -ge "$2" ]]; }
# The application has printed 1, 2, 3 and so on, beyond this number.
counts_beyond() { podman logs raftkv-app 2>/dev/null | awk -v least="$1" '$0 != NR { print; wrong = 1 } END { exit wrong || NR <= least }'; }
app_pid() { podman inspect --format '{{.State.Pid}}' raftkv-app; }
find_leader() {
  local i
  for i in "${nodes[@]}"; do
    if [[ "$(info_field $((7000 + i)) raft_role)" == leader ]]; then
      leader="$i"
      return 0
    fi
  done
  return 1
}

$built || build_image
say "== In the place of Redis"
(exec_python unittest -v tests.containers.replace_image_test)
say "== The cluster"
started=true
compose up -d >"$work/compose.log" 2>&1 || die "podman-compose: $(tail -n 20 "$work/compose.log")"
within 60 "no leader" find_leader
for i in "${nodes[@]}"; do
  within 30 "n$i does not take a write" writes "$i" "through-$i" "$i"
  within 60 "n$i is not healthy" healthy "$i"
done
say "n$leader leads. All nodes take writes from the host, and are healthy."
within 30 "a container does not read what the host wrote" reads_inside through-5 5
say "A client in a container finds the leader by its name."
for i in "${nodes[@]}"; do
  within 30 "the page of n$i" shows_page "$i"
  within 5 "n$i shows its metrics to a stranger" refuses_strangers "$i"
done
say "The pages of all nodes are on the host."

within 60 "the sidecar proxy is not healthy" podman healthcheck run raftkv-proxy
within 30 "the application does not count" counts_beyond 0
app="$(app_pid)"

killed="$leader"
kill -9 "$(podman inspect --format '{{.State.Pid}}' "raftkv-n$killed")"
other=$((killed % 5 + 1))
began=$SECONDS
within 30 "no write after the leader was killed" writes "$other" after-the-kill yes
say "n$killed was killed; n$other took a write within $((SECONDS - began + 1)) s."
within 60 "n$killed was not started again" reads "$killed" after-the-kill yes
within 60 "n$killed does not catch up" caught_up "$killed" "$(info_field $((7000 + other)) raft_applied_index)"
within 60 "n$killed is not healthy" healthy "$killed"
for i in "${nodes[@]}"; do within 30 "n$killed lacks a key" reads "$killed" "through-$i" "$i"; done
say "n$killed is back, with all data."

within 30 "the application has miscounted or stopped" counts_beyond "$(redis-cli GET app:counter)"
[[ "$(app_pid)" == "$app" ]] || die "the application has lost its connection to the sidecar proxy"
say "The application behind the sidecar proxy has noticed nothing."

podman stop "raftkv-n$killed" >/dev/null
code="$(podman inspect --format '{{.State.ExitCode}}' "raftkv-n$killed")"
[[ "$code" == 0 ]] || die "n$killed ended with exit code $code when it was stopped"
say "n$killed ended cleanly when it was stopped."
say "The containers work."
