# Gives each pod its name, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftkv.name" . }}-pods
  labels: {{- include "raftkv.labels" (list . "pods") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "raftkv.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: peer, port: 17001}
    - {name: http, port: 8001}
{{- range $kind, $port := dict "standalone" 6379 "cluster" 7001 "sentinel" 26379 }}
{{- $service := get $.Values.services $kind }}
{{- if $service.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftkv.name" $ }}{{ if ne $kind "standalone" }}-{{ $kind }}{{ end }}
  labels: {{- include "raftkv.labels" (list $ $kind) | nindent 4 }}
  annotations: {{ toJson $service.annotations }}
spec:
  type: {{ $service.type }}
  selector: {{- include "raftkv.selector" (list $ "node") | nindent 4 }}
  ports: [{name: redis, port: {{ $port }}, targetPort: {{ $kind }}}]
{{- end }}
{{- end }}
