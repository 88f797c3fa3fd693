{{- if .Values.backup.enabled }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "raftkv.name" . }}-backup
  labels: {{- include "raftkv.labels" (list . "backup") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ .Values.backup.size }}}}
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "raftkv.name" . }}-backup
  labels: {{- include "raftkv.labels" (list . "backup") | nindent 4 }}
spec:
  strategy: {type: Recreate} # an archive has one writer
  selector:
    matchLabels: {{- include "raftkv.selector" (list . "backup") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "backup") | nindent 8 }}
    spec:
      {{- include "raftkv.pod" . | nindent 6 }}
      shareProcessNamespace: true # as process 1, raftkv-cli would ignore SIGTERM
      containers:
        - name: backup
          {{- include "raftkv.container" . | nindent 10 }}
          command: [raftkv-cli, backup, --follow, --to, /backup/{{ .Values.backup.directory }}, --keep, {{ .Values.backup.keep | quote }}]
          env:
            {{- include "raftkv.env" . | nindent 12 }}
            - {name: RAFTKV_NODES, value: "{{ include "raftkv.addresses" (list . 7001) }}"}
          resources: {{ toJson .Values.backup.resources }}
          volumeMounts:
            - {name: backup, mountPath: /backup}
            - {name: config, mountPath: /etc/raftkv, readOnly: true}
      volumes:
        - {name: backup, persistentVolumeClaim: {claimName: {{ include "raftkv.name" . }}-backup}}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              {{- include "raftkv.secrets" . | nindent 14 }}
{{- end }}
