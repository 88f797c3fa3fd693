#!/usr/bin/env bash
# Tests the Helm chart on a real Kubernetes of one machine, with a writer running: lost pods and volumes, scaling,
# upgrades, new secrets, a lost quorum, restores, shards. It takes about half an hour.
#
#   scripts/dev/kubernetes.sh [--ipv6] [COMMAND ...]
#
#   --ipv6    pods and Services have only IPv6 addresses
#   COMMAND   runs this instead of the tests, with kubectl and helm set up; for example bash
#
# Needs root, control groups of version 1, and micromamba, with which it installs Kubernetes and Helm into kubernetes/ in
# the build folder. The cluster has namespaces of its own, reaches no network, and ends with this script.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  --ipv6) export IP_FAMILY=6; shift ;;
esac
# The cases share one Kubernetes cluster and take minutes each, so they run without pytest's workers and timeouts.
(($#)) || set -- /usr/bin/python3 -B -m unittest -v tests.kubernetes.chart_test
ensure_binaries
"$ROOT/scripts/bootstrap.sh" run test kubernetes
"$ROOT/scripts/dev/newer_servers.sh" s3 # the tests can reach no network
programs="$(build_dir)/kubernetes"
if [[ ! -x "$programs/bin/kubelet" ]]; then
  command -v micromamba >/dev/null || die "micromamba is not installed; see https://mamba.readthedocs.io"
  micromamba create --yes --quiet --prefix "$programs" --override-channels --channel conda-forge \
    'kubernetes-server<1.34' 'kubernetes-client<1.34' kubernetes-helm etcd
fi

work="$(mktemp -d)"
chmod 755 "$work"
groups=()
trap '((${#groups[@]} == 0)) || find "${groups[@]}" -depth -type d -delete; rm -rf "$work"' EXIT

# An image like that of docker/Dockerfile, from the programs that are built already.
make_image() {
  local root="$work/root" layer
  mkdir -p "$root"/{usr/local/bin,bin,etc,data,tmp}
  install -s "$(build_dir)"/raftkv-{server,cli} "$root/usr/local/bin"
  install "$ROOT/docker/entrypoint.sh" "$root/usr/local/bin/raftkv-entrypoint"
  cp -L /bin/{sh,sleep,cat,date,grep,ls,mkdir,mv,cp,rm,sed,sync} "$root/bin"
  cp -L /usr/bin/{curl,cut,getent,head,od,openssl,rclone,redis-cli,seq,sha256sum,sort,tail,timeout,tr} "$root/bin"
  ldd "$root"/bin/* "$root"/usr/local/bin/raftkv-{server,cli} | grep -o '[[:space:]]/[^ ]*' | sort -u | xargs cp -L --parents -t "$root"
  cp /etc/ld.so.cache "$root/etc" # GCC's runtime libraries may be outside the default search path
  echo "raftkv:x:10001:10001::/data:/bin/sh" >"$root/etc/passwd"
  tar -C "$root" -cf "$work/layer.tar" .
  layer="$(sha256sum <"$work/layer.tar" | cut -c 1-64)"
  config() {
    printf '{"architecture": "%s", "os": "linux", "config": {"User": "%s", "Entrypoint": %s, "Env": ["PATH=/usr/local/bin:/bin"]},
      "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' "$(dpkg --print-architecture)" "$1" "$2" "$layer"
  }
  config "$(sed -n 's/^USER //p' "$ROOT/docker/Dockerfile")" '["raftkv-entrypoint"]' >"$work/raftkv.json"
  config 65535 '["sleep", "infinity"]' >"$work/pause.json"
  echo '[{"Config": "raftkv.json", "RepoTags": ["localhost/raftkv:1", "localhost/raftkv:2"], "Layers": ["layer.tar"]},
    {"Config": "pause.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]' >"$work/manifest.json"
  tar -C "$work" -cf "$work/image.tar" layer.tar raftkv.json pause.json manifest.json
}
make_image

# Control groups below the present ones, so that the limits of the caller still hold.
while IFS=: read -r _ controller path; do
  controller="${controller#name=}"
  group="/sys/fs/cgroup/${controller:-unified}${path%/}/raftkv-kubernetes-$$"
  mkdir "$group"
  groups+=("$group")
  [[ "$controller" != cpuset ]] || for file in cpus mems; do cat "$group/../cpuset.$file" >"$group/cpuset.$file"; done
done </proc/self/cgroup
(
  for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
  cd "$ROOT"
  PATH="$programs/bin:$PATH" exec unshare --mount --net --pid --uts --cgroup --fork --kill-child --mount-proc \
    tests/kubernetes/machine.sh "$work" "$@"
)
