apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "raftkv.name" . }}-check
  labels: {{- include "raftkv.labels" (list . "check") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "check") | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- /* Defaults and limits of settings depend on the memory limit. */}}
      {{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (pick .Values.resources.limits "memory") }}
      {{- $env := dict "SETTINGS" (include "raftkv.settings" (list . 1)) "OLD_CLUSTER" .Values.recovery.oldCluster "SURVIVOR" .Values.recovery.survivor }}
      {{- include "raftkv.clientPod" (dict "root" . "script" "check.sh" "env" $env "resources" $resources) | nindent 6 }}
---
# It runs once more afterwards, because a removed node that restarts before its pod is deleted joins again.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "raftkv.name" . }}-shrink
  labels: {{- include "raftkv.labels" (list . "shrink") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,post-upgrade,pre-rollback,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "shrink") | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- include "raftkv.clientPod" (dict "root" . "script" "shrink.sh") | nindent 6 }}
