# docs/operating/kubernetes.md leads through these values.

# Three nodes survive the loss of one, and five the loss of two. Change it with helm upgrade, not with kubectl scale.
replicas: 3

image:
  repository: raftkv
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

# Whether empty nodes may found a new cluster within the next 15 minutes. `auto`: only at helm install.
# Tools that render the chart by themselves always look like an install: give them `true` once, and then `false`.
bootstrap: auto

# Any setting of docs/reference/settings.md, such as `read_mode: lease`. A change restarts the nodes one by one.
# The chart itself sets the names, addresses, secrets and files for TLS.
settings: {}

# The leader_priority of each pod, by its number: [100, 100, 10].
leaderPriorities: []

auth:
  # A Secret with the keys `password` and `cluster-secret`. Empty: the chart generates one, and keeps it in upgrades.
  existingSecret: ""
  # The user as whom the chart's own jobs and Prometheus log in, with that password.
  user: default

tls:
  # For clients and HTTP. Connections between the nodes are always encrypted.
  mode: "off" # "off" (YAML needs the quotes), allow or require
  # A Secret with the keys tls.crt, tls.key and ca.crt, as cert-manager writes it. Empty: the chart generates one.
  existingSecret: ""
  clientCertificates: "no" # "no", optional or "yes"

persistence:
  size: 10Gi # at least four times the data
  storageClass: "" # empty: the default class

resources:
  requests: {cpu: 500m, memory: 2Gi}
  # The nodes derive maxmemory from this limit. A limit on cpu would delay heartbeats.
  limits: {memory: 2Gi}

# `required`: at most one pod on a machine. `preferred` is for a trial on fewer machines.
spreadOverMachines: required
# Whether pods are spread evenly over the zones, if the machines have the label topology.kubernetes.io/zone.
spreadOverZones: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

clusterDomain: cluster.local

services:
  # For clients that know one address. This one also works from outside of Kubernetes.
  standalone: {enabled: true, type: ClusterIP, annotations: {}}
  # For cluster-aware and Sentinel clients, which are sent on to the names of pods.
  cluster: {enabled: true, type: ClusterIP, annotations: {}}
  sentinel: {enabled: true, type: ClusterIP, annotations: {}}

backup:
  # A pod that copies each write to an archive on a volume of its own.
  enabled: false
  keep: 7d
  directory: archive # on that volume; a restored cluster needs a new one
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
