#!/usr/bin/env bash
# machine.sh FOLDER COMMAND...: process 1 of new namespaces (scripts/dev/kubernetes.sh). Starts a Kubernetes of one
# machine with the images in FOLDER/image.tar, and then runs the command.
set -euo pipefail

work="$1"
shift
export KUBECONFIG="$work/kubeconfig"
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
if [[ "${IP_FAMILY:-4}" == 6 ]]; then
  address=fd09::1 host='[fd09::1]' prefix='64 nodad' pods=fd88::/64 services=fd96::/112
else
  address=10.9.0.1 host=10.9.0.1 prefix=24 pods=10.88.0.0/24 services=10.96.0.0/24
fi
export MACHINE_HOST="$host"

isolate() {
  local controller folder setting file
  hostname machine
  mount -t sysfs sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while IFS=: read -r _ controller _; do
    [[ -n "$controller" ]] || continue
    mkdir "/sys/fs/cgroup/${controller#name=}"
    mount -t cgroup -o "${controller/name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
  done </proc/self/cgroup
  for folder in /run /var/log /var/lib; do mount -t tmpfs tmpfs "$folder"; done
  mount --make-rshared /
  # The kubelet would set these for the whole machine, unless it finds them set.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file="$(mktemp -p "$work")"
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
  ip link set lo up
  ip link add eth0 type veth peer name eth1
  # shellcheck disable=SC2086  # the prefix may have a flag behind it
  ip address add $address/$prefix dev eth0
  ip link set eth0 up
  ip link set eth1 up
  ip "-${IP_FAMILY:-4}" route add default dev eth0
  echo "nameserver $address" >resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
}

configure() {
  openssl genrsa -out accounts.key 2048
  echo test,admin,admin,system:masters >tokens
  mkdir cni
  echo '{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
    "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "'$pods'"}}]}' >cni/pods.conflist
  cat >containerd.toml <<END
version = 2
root = "$work/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$work/cni"}
[plugins."io.containerd.internal.v1.opt"]
path = "$work/opt"
END
  (umask 077 && cat >kubeconfig) <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "test",
 "clusters": [{"name": "test", "cluster": {"server": "https://$host:6443", "insecure-skip-tls-verify": true}}],
 "users": [{"name": "test", "user": {"token": "test"}}], "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}
END
  cat >kubelet.yaml <<END
---
{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, failSwapOn: false, failCgroupV1: false, cgroupDriver: cgroupfs,
 cgroupsPerQOS: false, enforceNodeAllocatable: [], oomScoreAdj: 0, maxOpenFiles: 10000, syncFrequency: 5s,
 clusterDNS: ["$address"], clusterDomain: cluster.local, resolvConf: "", imageGCHighThresholdPercent: 100,
 evictionHard: {nodefs.available: "0%"}, containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock",
 authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: AlwaysAllow}}
END
}

run() { "$@" >"$1.log" 2>&1 & }

start() {
  run containerd -c containerd.toml
  run etcd --data-dir /run/etcd
  run kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certs --token-auth-file=tokens --advertise-address=$address \
    --service-cluster-ip-range=$services --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key \
    --service-account-issuer=https://test --kubelet-preferred-address-types=InternalIP --min-request-timeout=20
  until kubectl get --raw /readyz >/dev/null 2>&1; do
    ((SECONDS < 300)) || { tail kube-apiserver.log && exit 1; }
    sleep 2
  done
  ctr -n k8s.io images import image.tar
  run kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --service-account-private-key-file=accounts.key \
    --root-ca-file=certs/apiserver.crt --flex-volume-plugin-dir="$work/flex"
  run kube-scheduler --kubeconfig=kubeconfig --leader-elect=false
  run kubelet --kubeconfig=kubeconfig --config=kubelet.yaml --root-dir="$work/kubelet" --volume-plugin-dir="$work/flex" --node-ip=$address
  run kube-proxy --kubeconfig=kubeconfig --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 \
    --conntrack-tcp-timeout-close-wait=0 --oom-score-adj=0 --cluster-cidr=$pods
  kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
  # Claims of this class may grow, although nothing resizes their volumes.
  kubectl apply -f - <<<'{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
    "allowVolumeExpansion": true, "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}'
  # No volume is used twice, and all tests together take about 90.
  for i in {1..150}; do
    install -d -o 10001 "volume$i"
    printf -- '---\n%s\n' "{apiVersion: v1, kind: PersistentVolume, metadata: {name: v$i},
      spec: {storageClassName: local, capacity: {storage: 50Gi}, accessModes: [ReadWriteOnce], hostPath: {path: $work/volume$i}}}"
  done | kubectl create -f -
}

# The cluster's DNS, with the names of Services, and of the pods behind headless Services.
# shellcheck disable=SC2016 # $service is a variable of the template
serve_names() {
  local template='{{range .items}}{{$service := .metadata.name}}{{range .subsets}}{{range .addresses}}{{if .hostname}}'
  template+='{{.ip}} {{.hostname}}.{{$service}}.default.svc.cluster.local{{"\n"}}{{end}}{{end}}{{end}}'
  template+='{{if eq .kind "Service"}}{{if ne .spec.clusterIP "None"}}'
  template+='{{.spec.clusterIP}} {{$service}}.default.svc.cluster.local{{"\n"}}{{end}}{{end}}{{end}}'
  : >hosts
  run dnsmasq -k -u root --no-resolv --no-hosts --addn-hosts="$work/hosts" --local=/#/ --pid-file
  # The API server ends each watch after a while. Its timeout is short here, so that every test depends on this loop.
  while :; do kubectl get endpoints --watch -o name || sleep 1; done | while read -r _; do
    kubectl get endpoints,services -o go-template="$template" >hosts.new && mv hosts.new hosts && kill -HUP $!
  done
}

echo "Starting Kubernetes"
(
  cd "$work"
  isolate
  configure
  start
  serve_names &
) >"$work/machine.log" 2>&1 || { cat "$work/machine.log" && exit 1; }
"$@"
