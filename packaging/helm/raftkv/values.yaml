# docs/operating/kubernetes.md leads through these values.

# Three nodes survive the loss of one, and five the loss of two. Change it with helm upgrade, not with kubectl scale.
replicas: 3

# Each shard has `replicas` nodes, and a share of the keys. With more than one, programs need a cluster client. A job
# moves keys to new shards. Before you lower it, run raftkv-cli shards remove for the highest ones.
shards: 1

image:
  repository: raftkv
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

# Whether empty nodes may found a new cluster. `auto`: for 15 minutes after helm install. `true`: after this upgrade, too.
# Tools that render the chart by themselves, such as Argo CD, need `false` or the end of that time: "2027-01-31T12:00:00Z".
bootstrap: auto

# The backup that a new cluster begins with. These values count only while `bootstrap` allows a founding.
restore:
  from: "" # a location as in backup.to, one cluster's folder in it, or a file *.rdb; with `claim`, a path on that volume
  claim: "" # a volume with the archive, such as raftkv-backup
  existingSecret: "" # empty: backup.existingSecret
  until: "" # a time such as "2027-01-31 12:00:00Z"; empty: the newest state
  beforeIndex: 0 # instead of a time

recovery:
  # The id of a cluster that must never run again. Its nodes set their data aside when its successor is there.
  # Each shard is a cluster, so both values may have several words.
  oldCluster: ""
  # After a lost quorum: the pod whose data of that cluster become the successor, such as raftkv-2.
  survivor: ""

# Any setting of docs/reference/settings.md, such as `read_mode: lease`. A change restarts the nodes one by one.
# The chart itself sets the names, addresses, secrets and files for TLS.
settings: {}

# The leader_priority of each pod, by its number in its shard: [100, 100, 10].
leaderPriorities: []

auth:
  # A Secret with the keys `password`, `cluster-secret`, and if they are used `monitoring-password` and `backup-password`.
  # Empty: the chart generates one, which stays through upgrades and helm uninstall.
  existingSecret: ""
  # The user that has `password` and all permissions. The chart creates it, and its own jobs log in as this user.
  user: default

tls:
  # For clients and HTTP. Connections between the nodes are always encrypted.
  mode: "off" # "off" (YAML needs the quotes), allow or require
  # A Secret with the keys tls.crt, tls.key and ca.crt, as cert-manager writes it. Empty: the chart generates one.
  existingSecret: ""
  clientCertificates: "no" # "no", optional or "yes"
  # With "yes" and existingSecret: a Secret with the tls.crt and tls.key that the chart's jobs and Prometheus show.
  existingClientSecret: ""

networkPolicy:
  # Only the nodes reach the peer port. The other ports are open to the chart's pods and to these peers, written as in
  # the `from` of a NetworkPolicy. An empty list: to everybody.
  enabled: true
  clients: []
  monitoring: [] # for the HTTP port

persistence:
  size: 10Gi # at least four times the data
  storageClass: "" # empty: the default class

resources:
  requests: {cpu: 500m, memory: 2Gi}
  # The nodes derive maxmemory from this limit. A limit on cpu would delay heartbeats.
  limits: {memory: 2Gi}

# `required`: at most one pod of a shard on a machine. `preferred` is for a trial on fewer machines.
spreadOverMachines: required
# Whether pods are spread evenly over the zones, if the machines have the label topology.kubernetes.io/zone.
spreadOverZones: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# How long a pod that is to stop waits for other pods, if the cluster would have no quorum without it.
quorumWaitSeconds: 600

clusterDomain: cluster.local

services:
  # For clients that know one address. This one also works from outside of Kubernetes.
  standalone: {enabled: true, type: ClusterIP, annotations: {}}
  # For cluster-aware and Sentinel clients, which are sent on to the names of pods.
  cluster: {enabled: true, type: ClusterIP, annotations: {}}
  sentinel: {enabled: true, type: ClusterIP, annotations: {}}

backup:
  # A pod that copies each write to an archive.
  enabled: false
  to: "" # s3://bucket/path, or a remote:path of rclone; empty: a volume of its own
  existingSecret: "" # its keys become environment variables, such as AWS_ACCESS_KEY_ID or RCLONE_CONFIG_*
  keep: 7d
  verifySchedule: "17 3 * * *" # when a job with the resources of a node restores the archive as a test; empty: never
  # Of that volume.
  size: 50Gi
  storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

monitoring:
  # Objects for the Prometheus operator, and a ConfigMap that Grafana's sidecar finds.
  serviceMonitor: false
  rules: false
  dashboard: false
  labels: {} # those by which your Prometheus selects them
