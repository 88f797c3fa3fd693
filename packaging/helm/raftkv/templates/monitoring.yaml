{{- $labels := merge (include "raftkv.labels" (list . "monitoring") | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
# A ServiceMonitor takes even the name of the user from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "raftkv.name" . }}-monitoring
  labels: {{ toJson $labels }}
data:
  user: {{ b64enc "monitoring" }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "raftkv.selector" (list . "pods") | nindent 6 }}
  endpoints:
    - port: http
      relabelings:
        - {targetLabel: job, replacement: {{ .Release.Namespace }}/{{ include "raftkv.name" . }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      basicAuth:
        username: {name: {{ include "raftkv.name" . }}-monitoring, key: user}
        password: {name: {{ include "raftkv.authSecret" . }}, key: monitoring-password}
      {{- if ne .Values.tls.mode "off" }}
      scheme: https
      tlsConfig:
        serverName: {{ include "raftkv.name" . }}-0.{{ include "raftkv.podsDomain" . }}
        ca: {secret: {name: {{ include "raftkv.tlsSecret" . }}, key: ca.crt}}
        {{- if include "raftkv.needsClientCertificate" . }}
        cert: {secret: {name: {{ include "raftkv.clientTlsSecret" . }}, key: tls.crt}}
        keySecret: {name: {{ include "raftkv.clientTlsSecret" . }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "files/raftkv.rules.yml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "raftkv.name" . }}-dashboard
  labels: {{ merge (dict "grafana_dashboard" "1") $labels | toJson }}
data:
  raftkv.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
