# See docs/operating/kubernetes.md for a guide to these values.

# Nodes per shard. Three nodes tolerate one failure; five tolerate two. Change this with helm upgrade, not kubectl scale.
replicas: 3

# Each shard has `replicas` nodes and holds a share of the keys. With more than one shard, applications need a
# cluster-aware client. A job moves keys to new shards. Before lowering this value, remove the highest-numbered shards
# with raftkv-cli shards remove.
shards: 1

image:
  repository: raftkv
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # Secret names

# Whether empty nodes may bootstrap a new cluster. `auto`: for 15 minutes after helm install. `true`: also after an upgrade.
# Tools that render the chart themselves, such as Argo CD, require `false` or a deadline such as "2027-01-31T12:00:00Z".
bootstrap: auto

# The backup to restore into a new cluster. These values apply only while `bootstrap` allows creating a cluster.
restore:
  from: "" # a location as in backup.to, an unsharded cluster's directory there, or an .rdb file; with `claim`, a path on that volume
  claim: "" # the volume claim that holds the archive, such as raftkv-backup
  existingSecret: "" # defaults to backup.existingSecret
  until: "" # a time such as "2027-01-31 12:00:00Z"; defaults to the latest state
  beforeIndex: 0 # a log index, as an alternative to `until`
  clusterId: "" # the cluster to restore, if the location holds several

recovery:
  # The shard ID of an old cluster that must never run again. Its nodes move their data aside once a replacement is available.
  # With several shards, both values accept a space-separated list with one entry per affected shard.
  oldCluster: ""
  # After losing quorum: the surviving pod whose data is used to create the new cluster, such as raftkv-2.
  survivor: ""
  # When all shards are recovered: makes any running shard of the old cluster stop serving. Never set this in a restore drill.
  supersede: false
  # An old cluster that is still running is superseded only if it is named here: by host:port of a node, or by the ID of the
  # cluster that was backed up. Separate several clusters with spaces.
  predecessor: ""

# Any setting from docs/reference/settings.md, such as `read_mode: lease`. Changes trigger a rolling restart.
# Cluster-wide settings, such as `maxmemory-policy: allkeys-lru`, are initial values if there are several nodes.
# The chart manages the settings for names, addresses, secrets and TLS files.
settings: {}

# The leader_priority of each pod, indexed by the pod's ordinal within its shard, such as [100, 100, 10].
leaderPriorities: []

auth:
  # A Secret with the keys `password` and `cluster-secret`, plus `monitoring-password` and `backup-password` if needed.
  # If empty, the chart generates a Secret, which is kept across upgrades and helm uninstall.
  existingSecret: ""
  # The user that logs in with `password` and has all permissions. The chart creates this user, and its jobs log in as it.
  user: default

tls:
  # Applies to clients and HTTP. Connections between the nodes are always encrypted.
  mode: "off" # "off" (YAML needs the quotes), allow or require
  # A Secret with the keys tls.crt, tls.key and ca.crt, as created by cert-manager. If empty, the chart generates one.
  existingSecret: ""
  clientCertificates: "no" # "no", optional or "yes"
  # Required if clientCertificates is "yes" and existingSecret is set: a Secret with the client certificate (tls.crt and
  # tls.key) that the chart's jobs and Prometheus present.
  existingClientSecret: ""

networkPolicy:
  # Only the nodes can connect to the peer port. The other ports are open to the chart's pods and to the sources listed
  # below, in the format of a NetworkPolicy's `from` field. An empty list allows all sources.
  enabled: true
  clients: []
  monitoring: [] # for the HTTP port

persistence:
  size: 10Gi # at least four times the size of the dataset
  storageClass: "" # if empty, the default storage class is used

resources:
  requests: {cpu: 500m, memory: 2Gi}
  # The nodes use 40% of this limit for data. A cache with at least 1Gi can set `maxmemory: 70%` in `settings`; commands and
  # replies then have less room, and bursts of large values wait longer. Do not set a CPU limit: it would delay heartbeats.
  limits: {memory: 2Gi}

# `required`: each machine runs at most one pod of a shard. Use `preferred` for testing on fewer machines.
spreadOverMachines: required
# Whether to spread pods evenly across zones. Applies to machines with the topology.kubernetes.io/zone label.
spreadOverZones: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# How long a terminating pod waits for other pods to become ready, if stopping it would break the quorum.
# The time starts over whenever those pods make progress in loading their data, up to a total of quorumWaitMaxSeconds.
quorumWaitSeconds: 600
quorumWaitMaxSeconds: 21600

clusterDomain: cluster.local

services:
  # For clients that connect to a single address. This Service also works from outside Kubernetes.
  standalone: {enabled: true, type: ClusterIP, annotations: {}}
  # For cluster-aware and Sentinel clients, which are redirected to pod DNS names.
  cluster: {enabled: true, type: ClusterIP, annotations: {}}
  sentinel: {enabled: true, type: ClusterIP, annotations: {}}

backup:
  # Runs a pod that continuously copies every write to an archive.
  enabled: false
  to: "" # s3://bucket/path, or an rclone remote:path; if empty, a dedicated volume is used
  existingSecret: "" # its keys become environment variables, such as AWS_ACCESS_KEY_ID or RCLONE_CONFIG_*
  keep: 7d
  verifySchedule: "17 3 * * *" # schedule for a test restore, which needs a node's resources; empty disables it
  # Size and storage class of the dedicated backup volume.
  size: 50Gi
  storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

monitoring:
  # Creates resources for the Prometheus operator, and a dashboard ConfigMap for the Grafana sidecar.
  serviceMonitor: false
  rules: false
  dashboard: false
  labels: {} # the labels that your Prometheus uses to select these resources
