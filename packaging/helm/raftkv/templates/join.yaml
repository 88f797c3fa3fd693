{{- if gt (int .Values.shards) 1 }}
# No hook: it needs the nodes to run, and those of a new shard are not ready before it has run.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "raftkv.name" . }}-join-{{ include "raftkv.joinId" . }}
  labels: {{- include "raftkv.labels" (list . "join") | nindent 4 }}
spec:
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "join") | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- /* The keys that move pass through this pod. */}}
      {{- $pod := dict "root" . "script" "join.sh" "resources" (dict "requests" (dict "cpu" "100m" "memory" "256Mi")) }}
      {{- $recovery := .Values.recovery }}
      {{- $env := dict "SURVIVOR" $recovery.survivor "SUPERSEDE" (toString $recovery.supersede) "PREDECESSOR" ($recovery.predecessor | default "") }}
      {{- include "raftkv.clientPod" (set $pod "env" $env) | nindent 6 }}
{{- end }}
