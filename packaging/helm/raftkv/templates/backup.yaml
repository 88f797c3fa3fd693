{{- if .Values.backup.enabled }}
{{- $name := include "raftkv.name" . }}
{{- $location := include "raftkv.backupLocation" . }}
{{- $claim := empty .Values.backup.to | ternary (print $name "-backup") "" }}
{{- $pod := dict "root" . "user" "backup" "secret" .Values.backup.existingSecret "claim" $claim }}
{{- if $claim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels: {{- include "raftkv.labels" (list . "backup") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ .Values.backup.size }}}}
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  labels: {{- include "raftkv.labels" (list . "backup") | nindent 4 }}
spec:
  strategy: {type: Recreate} # an archive has one writer
  selector:
    matchLabels: {{- include "raftkv.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "backup") | nindent 8 }}
    spec:
      {{- $command := list "raftkv-cli" "backup" "--follow" "--to" $location "--keep" .Values.backup.keep }}
      {{- include "raftkv.clientPod" (merge (dict "command" $command "eachShard" true "resources" .Values.backup.resources) $pod) | nindent 6 }}
{{- if .Values.backup.verifySchedule }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ trunc 45 $name | trimSuffix "-" }}-verify # at most 52 characters
  labels: {{- include "raftkv.labels" (list . "verify") | nindent 4 }}
spec:
  schedule: {{ .Values.backup.verifySchedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: 43200 # a job that hangs would prevent all later ones
      template:
        metadata:
          labels: {{- include "raftkv.labels" (list . "verify") | nindent 12 }}
        spec:
          restartPolicy: Never
          {{- $verify := dict "command" (list "raftkv-cli" "backup" "verify" "--from" $location) "resources" .Values.resources }}
          {{- include "raftkv.clientPod" (merge $verify (dict "readOnly" true "besideBackup" $claim) $pod) | nindent 10 }}
{{- end }}
{{- end }}
