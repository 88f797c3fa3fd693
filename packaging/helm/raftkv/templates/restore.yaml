{{- $id := include "raftkv.restoreId" . }}
{{- if $id }}
{{- $name := include "raftkv.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-restore
  labels: {{- include "raftkv.labels" (list . "restore") | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "raftkv.selector" (list . "restore") | nindent 4 }}
  ports: [{name: dump, port: 8080}]
---
# No hook: it needs the nodes to run, and they are not ready before it has run.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore-{{ $id }}
  labels: {{- include "raftkv.labels" (list . "restore") | nindent 4 }}
spec:
  backoffLimit: 0 # a second attempt could give some nodes another state
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "restore") | nindent 8 }}
    spec:
      restartPolicy: Never
      hostname: job
      subdomain: {{ $name }}-restore
      {{- $restore := .Values.restore }}
      {{- $args := list }}
      {{- with $restore.until }}{{ $args = concat $args (list "--until" .) }}{{ end }}
      {{- with $restore.beforeIndex }}{{ $args = concat $args (list "--before_index" (int64 . | toString)) }}{{ end }}
      {{- $from := empty $restore.claim | ternary $restore.from (print "/backup/" ($restore.from | default "archive")) }}
      {{- $pod := dict "root" . "script" "restore.sh" "args" $args "env" (dict "FROM" $from "RESTORE" $id "CLUSTER_ID" ($restore.clusterId | default "")) "port" 8080 }}
      {{- $_ := merge $pod (dict "resources" .Values.resources "secret" ($restore.existingSecret | default .Values.backup.existingSecret)) }}
      {{- $shared := and .Values.backup.enabled (not .Values.backup.to) (eq $restore.claim (print $name "-backup")) }}
      {{- include "raftkv.clientPod" (merge $pod (dict "claim" $restore.claim "readOnly" true "besideBackup" $shared)) | nindent 6 }}
{{- end }}
