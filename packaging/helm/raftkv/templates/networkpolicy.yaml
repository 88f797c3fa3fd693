{{- if .Values.networkPolicy.enabled }}
{{- $nodes := include "raftkv.selector" (list . "node") | fromYaml }}
{{- $own := dict "matchLabels" (omit $nodes "app.kubernetes.io/component") }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ toJson $nodes }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 17001}]
      from: [{podSelector: {matchLabels: {{ toJson $nodes }}}}]
    - ports: [{port: 6379}, {port: 7001}, {port: 26379}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ append . (dict "podSelector" $own) | toJson }}
      {{- end }}
    - ports: [{port: 8001}]
      {{- with .Values.networkPolicy.monitoring }}
      from: {{ append . (dict "podSelector" $own) | toJson }}
      {{- end }}
---
# Of the chart's other pods, only the restore job has a port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "raftkv.name" . }}-jobs
  labels: {{- include "raftkv.labels" (list . "restore") | nindent 4 }}
spec:
  podSelector: {{ toJson $own }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8080}]
      from: [{podSelector: {matchLabels: {{ toJson $nodes }}}}]
{{- end }}
