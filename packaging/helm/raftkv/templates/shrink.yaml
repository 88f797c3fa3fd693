# It runs once more afterwards, because a removed node that restarts before its pod is deleted joins again.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "raftkv.name" . }}-shrink
  labels: {{- include "raftkv.labels" (list . "shrink") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,post-upgrade,pre-rollback,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "shrink") | nindent 8 }}
    spec: {{- include "raftkv.scriptPod" (list . (.Files.Get "files/shrink.sh")) | nindent 6 }}
