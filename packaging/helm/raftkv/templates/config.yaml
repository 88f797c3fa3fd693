# What concerns the whole cluster, and must reach the pods without a rolling update.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "raftkv.name" . }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
data:
  cluster.env: |
    REPLICAS={{ .Values.replicas }}
    PEERS={{ include "raftkv.addresses" (list . 17001) }}
    {{- /* With a backup to restore, no cluster may begin empty. */}}
    BOOTSTRAP={{ if not (or .Values.restore.from .Values.restore.claim) }}{{ include "raftkv.foundingEnd" . }}{{ end }}
    RESTORE={{ include "raftkv.restoreId" . }}
    BACKUP={{ if .Values.backup.enabled }}'{{ include "raftkv.backupLocation" . | replace "'" "'\\''" }}'{{ end }}
    OLD_CLUSTER={{ .Values.recovery.oldCluster }}
    SURVIVOR={{ .Values.recovery.survivor }}
