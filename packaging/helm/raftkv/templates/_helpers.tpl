{{- define "raftkv.name" -}}
{{ contains "raftkv" .Release.Name | ternary .Release.Name (printf "%s-raftkv" .Release.Name) | trunc 48 | trimSuffix "-" }}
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

{{/* The addresses of all pods at a port. Takes (list $ PORT). */}}
{{- define "raftkv.addresses" -}}
{{- $root := first . }}{{ $port := last . }}
{{- range $i := until (int $root.Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "raftkv.name" $root }}-{{ $i }}.{{ include "raftkv.podsDomain" $root }}:{{ $port }}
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

{{/* The settings whose change needs a restart. */}}
{{- define "raftkv.settings" -}}
data_dir = /data/raftkv
listen = 0.0.0.0:7001
peer_listen = 0.0.0.0:17001
http_listen = 0.0.0.0:8001
standalone_listen = 0.0.0.0:6379
sentinel_listen = 0.0.0.0:26379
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

{{/* For raftkv-cli. */}}
{{- define "raftkv.env" -}}
- {name: PODS_DOMAIN, value: {{ include "raftkv.podsDomain" . }}}
- {name: RAFTKV_USER, value: {{ .Values.auth.user | quote }}}
- {name: RAFTKV_PASSWORD_FILE, value: /etc/raftkv/auth/password}
{{- if ne .Values.tls.mode "off" }}
- {name: RAFTKV_CACERT, value: /etc/raftkv/tls/ca.crt}
{{- if eq .Values.tls.clientCertificates "yes" }}
- {name: RAFTKV_CERT, value: /etc/raftkv/tls/tls.crt}
- {name: RAFTKV_KEY, value: /etc/raftkv/tls/tls.key}
{{- end }}
{{- end }}
{{- end }}

{{/* The sources of the projected volume at /etc/raftkv. TLS is optional, because a hook may run before the Secret exists. */}}
{{- define "raftkv.secrets" -}}
- secret:
    name: {{ include "raftkv.authSecret" . }}
    items: [{key: password, path: auth/password}]
{{- if ne .Values.tls.mode "off" }}
- secret:
    name: {{ include "raftkv.tlsSecret" . }}
    optional: true
    items: [{key: ca.crt, path: tls/ca.crt}, {key: tls.crt, path: tls/tls.crt}, {key: tls.key, path: tls/tls.key}]
{{- end }}
{{- end }}

{{/* The spec of a pod that runs a script with raftkv-cli once. Takes (list $ SCRIPT). */}}
{{- define "raftkv.scriptPod" -}}
{{- $root := first . -}}
{{ include "raftkv.pod" $root }}
restartPolicy: Never
containers:
  - name: cli
    {{- include "raftkv.container" $root | nindent 4 }}
    command: [sh, -c, {{ last . | replace "$(" "$$(" | toJson }}]
    env:
      {{- include "raftkv.env" $root | nindent 6 }}
      - {name: NAME, value: {{ include "raftkv.name" $root }}}
      - {name: REPLICAS, value: "{{ $root.Values.replicas }}"}
      - {name: RAFTKV_NODES, value: "{{ include "raftkv.addresses" (list $root 7001) }}"}
    resources:
      requests: {cpu: 10m, memory: 32Mi}
    volumeMounts: [{name: config, mountPath: /etc/raftkv, readOnly: true}]
volumes:
  - name: config
    projected:
      defaultMode: 0440
      sources:
        {{- include "raftkv.secrets" $root | nindent 8 }}
{{- end }}
