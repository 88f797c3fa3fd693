{{- $name := include "raftkv.name" . }}
{{- if not .Values.auth.existingSecret }}
{{- $known := (lookup "v1" "Secret" .Release.Namespace (include "raftkv.authSecret" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "raftkv.authSecret" . }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
data:
  password: {{ get $known "password" | default (randAlphaNum 43 | b64enc) }}
  cluster-secret: {{ get $known "cluster-secret" | default (randAlphaNum 43 | b64enc) }}
{{- end }}
{{- if and (ne .Values.tls.mode "off") (not .Values.tls.existingSecret) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ include "raftkv.tlsSecret" . }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (include "raftkv.tlsSecret" .)).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $hosts := list (printf "*.%s" (include "raftkv.podsDomain" .)) }}
  {{- range $service := list $name (printf "%s-cluster" $name) (printf "%s-sentinel" $name) }}
  {{- $local := printf "%s.%s" $service $.Release.Namespace }}
  {{- $hosts = concat $hosts (list $service $local (printf "%s.svc" $local) (printf "%s.svc.%s" $local $.Values.clusterDomain)) }}
  {{- end }}
  {{- $authority := genCA (printf "%s-ca" $name) 3650 }}
  {{- $certificate := genSignedCert $name (list "127.0.0.1") (append $hosts "localhost") 3650 $authority }}
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
