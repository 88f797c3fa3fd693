{{- define "raftkv.name" -}}
{{ contains "raftkv" .Release.Name | ternary .Release.Name (printf "%s-raftkv" .Release.Name) | trunc 48 | trimSuffix "-" }}
{{- end }}

{{/* The name of a shard's objects, as in common.sh. Takes (list $ SHARD). */}}
{{- define "raftkv.shardName" -}}
{{ include "raftkv.name" (first .) }}{{ if gt (last .) 1 }}-s{{ last . }}{{ end }}
{{- end }}

{{- define "raftkv.podsDomain" -}}
{{ include "raftkv.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "raftkv.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "raftkv.name" .)) }}
{{- end }}

{{- define "raftkv.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "raftkv.name" .)) }}
{{- end }}

{{- define "raftkv.clientTlsSecret" -}}
{{ .Values.tls.existingClientSecret | default (printf "%s-client-tls" (include "raftkv.name" .)) }}
{{- end }}

{{- define "raftkv.backupLocation" -}}
{{ .Values.backup.to | default "/backup/archive" }}
{{- end }}

{{/* Not empty if the nodes want a certificate of each client. */}}
{{- define "raftkv.needsClientCertificate" -}}
{{ if and (ne .Values.tls.mode "off") (eq .Values.tls.clientCertificates "yes") }}yes{{ end }}
{{- end }}

{{/* The Unix time until which a cluster may be bootstrapped; empty if it may not. */}}
{{- define "raftkv.foundingEnd" -}}
{{- $value := toString .Values.bootstrap }}
{{- if or (eq $value "true") (and (eq $value "auto") .Release.IsInstall) }}
{{- /* One reading of the clock for all templates. */}}
{{- $_ := set .Release "Now" (get .Release "Now" | default now) }}
{{- .Release.Now | dateModify "15m" | unixEpoch }}
{{- else if not (has $value (list "auto" "false")) }}
{{- mustToDate "2006-01-02T15:04:05Z07:00" $value | unixEpoch }}
{{- end }}
{{- end }}

{{/*
The same for the nodes of one shard. Takes (list $ SHARD). A shard that an upgrade adds may always be bootstrapped, because
it serves nothing until it has joined.
*/}}
{{- define "raftkv.shardFoundingEnd" -}}
{{- $root := first . }}{{ $sets := lookup "apps/v1" "StatefulSet" $root.Release.Namespace "" }}
{{- $names := list }}{{ range $sets.items }}{{ $names = append $names .metadata.name }}{{ end }}
{{- if and (gt (last .) 1) (has (include "raftkv.name" $root) $names) (not (has (include "raftkv.shardName" .) $names)) }}
{{- now | dateModify "15m" | unixEpoch }}
{{- else if not (or $root.Values.restore.from $root.Values.restore.claim) }}
{{- /* With a backup to restore, no cluster may begin empty. */}}
{{- include "raftkv.foundingEnd" $root }}
{{- end }}
{{- end }}

{{/* What tells this restore from earlier attempts; empty if there is none. A restore also bootstraps a cluster. */}}
{{- define "raftkv.restoreId" -}}
{{- $end := include "raftkv.foundingEnd" . }}
{{- if and (or .Values.restore.from .Values.restore.claim) (gt (atoi $end) (now | unixEpoch | atoi)) }}
{{- print $end .Chart.Version (toJson .Values) | sha256sum | trunc 6 }}
{{- end }}
{{- end }}

{{/* A Job can't be changed, so other values need another one. */}}
{{- define "raftkv.joinId" -}}
{{ print .Chart.Version (toJson .Values) | sha256sum | trunc 6 }}
{{- end }}

{{/* The addresses of a shard's pods at a port. Takes (list $ SHARD PORT). */}}
{{- define "raftkv.addresses" -}}
{{- $root := first . }}{{ $name := include "raftkv.shardName" (initial .) }}{{ $port := last . }}
{{- range $i := until (int $root.Values.replicas) -}}
{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ include "raftkv.podsDomain" $root }}:{{ $port }}
{{- end }}
{{- end }}

{{/* These two take (list $ COMPONENT). */}}
{{- define "raftkv.selector" -}}
app.kubernetes.io/name: raftkv
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "raftkv.labels" -}}
{{ include "raftkv.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{/* The nodes of one shard. Takes (list $ SHARD). */}}
{{- define "raftkv.shardSelector" -}}
{{ include "raftkv.selector" (list (first .) "node") }}
raftkv/shard: "{{ last . }}"
{{- end }}

{{/* The settings whose change needs a restart. Takes (list $ SHARD). */}}
{{- define "raftkv.settings" -}}
{{- $shard := last . }}{{ with first . -}}
cluster_name = {{ .Release.Namespace }}/{{ .Release.Name }}
{{- if gt $shard 1 }}
shard = {{ $shard }}
{{- end }}
data_dir = /data/raftkv
unixsocket = /tmp/raftkv.sock
aclfile = /tmp/users.acl
cluster_secret_file = /etc/raftkv/auth/cluster-secret
requirepass_file = /etc/raftkv/auth/password
{{- if ne .Values.tls.mode "off" }}
tls = {{ .Values.tls.mode }}
tls_cert_file = /etc/raftkv/tls/tls.crt
tls_key_file = /etc/raftkv/tls/tls.key
tls_ca_cert_file = /etc/raftkv/tls/ca.crt
tls_auth_clients = {{ .Values.tls.clientCertificates }}
{{- end }}
{{- range $name, $value := .Values.settings }}
{{- /* Helm reads numbers as floats, and would print a million as 1e+06. */}}
{{ $name }} = {{ kindIs "string" $value | ternary $value (toJson $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* What all pods have in common. It meets the Pod Security Standard `restricted`. */}}
{{- define "raftkv.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- end }}

{{- define "raftkv.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A script of files/, as one text. Takes (list $ FILE). */}}
{{- define "raftkv.script" -}}
{{ (first .).Files.Get "files/common.sh" }}
{{ (first .).Files.Get (print "files/" (last .)) }}
{{- end }}

{{/* For the scripts and raftkv-cli. These two take (list $ USER), where USER is auth.user or "backup". */}}
{{- define "raftkv.env" -}}
{{- $root := first . -}}
- {name: RELEASE, value: {{ include "raftkv.name" $root }}}
- {name: PODS_DOMAIN, value: {{ include "raftkv.podsDomain" $root }}}
- {name: RAFTKV_USER, value: {{ last . | quote }}}
- {name: RAFTKV_PASSWORD_FILE, value: /etc/raftkv/auth/password}
{{- if ne $root.Values.tls.mode "off" }}
- {name: RAFTKV_CACERT, value: /etc/raftkv/tls/ca.crt}
{{- end }}
{{- if include "raftkv.needsClientCertificate" $root }}
- {name: RAFTKV_CERT, value: /etc/raftkv/tls/tls.crt}
- {name: RAFTKV_KEY, value: /etc/raftkv/tls/tls.key}
{{- end }}
{{- end }}

{{/* The Secrets are optional for the hooks, which may run before they exist. */}}
{{- define "raftkv.clientVolumes" -}}
{{- $root := first . }}{{ $hook := ne (last .) "backup" -}}
- {name: tmp, emptyDir: {}}
- name: config
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ include "raftkv.authSecret" $root }}
          optional: {{ $hook }}
          items: [{key: {{ ternary "password" "backup-password" $hook }}, path: auth/password}]
      {{- if ne $root.Values.tls.mode "off" }}
      - secret:
          name: {{ include "raftkv.tlsSecret" $root }}
          optional: {{ $hook }}
          items: [{key: ca.crt, path: tls/ca.crt}]
      {{- end }}
      {{- if include "raftkv.needsClientCertificate" $root }}
      - secret:
          name: {{ include "raftkv.clientTlsSecret" $root }}
          optional: {{ $hook }}
          items: [{key: tls.crt, path: tls/tls.crt}, {key: tls.key, path: tls/tls.key}]
      {{- end }}
{{- end }}

{{/*
The spec of a pod that is no node. Takes a dict:
  root, user, resources
  command, or script (a file) and its args
  eachShard    whether each shard has a container, whose command gets --shard
  env          further variables
  secret       a Secret with the variables for rclone
  claim        a volume for /backup; readOnly
  besideBackup whether the pod must run on the machine of the backup pod, which has that volume
  port         at which it is ready
*/}}
{{- define "raftkv.clientPod" -}}
{{- $root := .root }}{{ $login := list $root (.user | default $root.Values.auth.user) -}}
{{ include "raftkv.pod" $root }}
shareProcessNamespace: true # as process 1, a program would ignore SIGTERM
{{- if .besideBackup }}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {{ include "raftkv.selector" (list $root "backup") | fromYaml | toJson }}}
{{- end }}
containers:
  {{- $split := and .eachShard (gt (int $root.Values.shards) 1) }}{{ $pod := . }}
  {{- range $index := until (ternary (int $root.Values.shards) 1 (not (not $split))) }}{{ $shard := add1 $index }}{{ with $pod }}
  - name: {{ if $split }}shard-{{ $shard }}{{ else }}cli{{ end }}
    {{- include "raftkv.container" $root | nindent 4 }}
    {{- if .script }}
    command: [sh, -c, {{ include "raftkv.script" (list $root .script) | replace "$" "$$" | toJson }}, {{ .script }}]
    args: {{ .args | default list | toJson }}
    {{- else }}
    command: {{ toJson .command }}
    {{- end }}
    {{- if $split }}
    args: [--shard={{ $shard }}]
    {{- end }}
    env:
      {{- include "raftkv.env" $login | nindent 6 }}
      - {name: SHARDS, value: "{{ $root.Values.shards }}"}
      - {name: REPLICAS, value: "{{ $root.Values.replicas }}"}
      - {name: RAFTKV_NODES, value: "{{ include "raftkv.addresses" (list $root $shard 7001) }}"}
      - {name: HOME, value: /tmp}
      - {name: TMPDIR, value: /tmp}
      {{- range $name, $value := .env }}
      - {name: {{ $name }}, value: {{ replace "$" "$$" $value | toJson }}}
      {{- end }}
    {{- with .secret }}
    envFrom: [{secretRef: {name: {{ . }}}}]
    {{- end }}
    {{- with .port }}
    readinessProbe: {tcpSocket: {port: {{ . }}}, periodSeconds: 2}
    {{- end }}
    resources: {{ .resources | default (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) | toJson }}
    volumeMounts:
      - {name: config, mountPath: /etc/raftkv, readOnly: true}
      - {name: tmp, mountPath: /tmp}
      {{- if .claim }}
      - {name: backup, mountPath: /backup, readOnly: {{ .readOnly | default false }}}
      {{- end }}
  {{- end }}{{ end }}
volumes:
  {{- include "raftkv.clientVolumes" $login | nindent 2 }}
  {{- with .claim }}
  - {name: backup, persistentVolumeClaim: {claimName: {{ . }}}}
  {{- end }}
{{- end }}
