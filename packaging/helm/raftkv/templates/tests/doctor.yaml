apiVersion: v1
kind: Pod
metadata:
  name: {{ include "raftkv.name" . }}-doctor
  labels: {{- include "raftkv.labels" (list . "test") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  {{- include "raftkv.clientPod" (dict "root" . "command" (list "raftkv-cli" "doctor")) | nindent 2 }}
