apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
data:
  raftkv.conf: |
    {{- include "raftkv.settings" . | nindent 4 }}
    peers = {{ include "raftkv.addresses" (list . 17001) }}
    {{- if or (eq (toString .Values.bootstrap) "true") (and (eq (toString .Values.bootstrap) "auto") .Release.IsInstall) }}
    bootstrap = {{ now | dateModify "15m" | unixEpoch }}
    {{- end }}
  run.sh: |
    {{- .Files.Get "files/run.sh" | nindent 4 }}
