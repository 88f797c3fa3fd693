{{- range $shard := untilStep 1 (int (add1 .Values.shards)) 1 }}{{ with $ }}
{{- $name := include "raftkv.shardName" (list . $shard) }}
---
# What concerns all nodes of a shard, and must reach the pods without a rolling update.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
data:
  cluster.env: |
    REPLICAS={{ .Values.replicas }}
    SHARDS={{ .Values.shards }}
    PEERS={{ include "raftkv.addresses" (list . $shard 17001) }}
    BOOTSTRAP={{ include "raftkv.shardFoundingEnd" (list . $shard) }}
    RESTORE={{ include "raftkv.restoreId" . }}
    BACKUP={{ if .Values.backup.enabled }}'{{ include "raftkv.backupLocation" . | replace "'" "'\\''" }}'{{ end }}
    OLD_CLUSTER='{{ .Values.recovery.oldCluster }}'
    SURVIVOR='{{ .Values.recovery.survivor }}'
{{- end }}{{ end }}
