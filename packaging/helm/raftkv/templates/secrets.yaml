{{- /* The volumes outlive helm uninstall, and so do the secrets that belong to their data. */}}
{{- define "raftkv.secret" }}
---
apiVersion: v1
kind: Secret
type: {{ .type }}
metadata:
  name: {{ .name }}
  labels: {{- include "raftkv.labels" (list .root "node") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data: {{ toJson .data }}
{{- end }}

{{- $name := include "raftkv.name" . }}
{{- if not .Values.auth.existingSecret }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "raftkv.authSecret" .)).data | default dict }}
{{- range list "password" "cluster-secret" "monitoring-password" "backup-password" }}
{{- $_ := set $data . (get $data . | default (randAlphaNum 43 | b64enc)) }}
{{- end }}
{{- include "raftkv.secret" (dict "root" . "name" (include "raftkv.authSecret" .) "type" "Opaque" "data" $data) }}
{{- end }}

{{- if and (ne .Values.tls.mode "off") (not .Values.tls.existingSecret) }}
{{- $nodes := (lookup "v1" "Secret" .Release.Namespace (include "raftkv.tlsSecret" .)).data }}
{{- $client := (lookup "v1" "Secret" .Release.Namespace (include "raftkv.clientTlsSecret" .)).data }}
{{- if not $nodes }}
{{- $hosts := list (printf "*.%s" (include "raftkv.podsDomain" .)) }}
{{- range $service := list $name (printf "%s-cluster" $name) (printf "%s-sentinel" $name) }}
{{- $local := printf "%s.%s" $service $.Release.Namespace }}
{{- $hosts = concat $hosts (list $service $local (printf "%s.svc" $local) (printf "%s.svc.%s" $local $.Values.clusterDomain)) }}
{{- end }}
{{- $ca := genCA (printf "%s-ca" $name) 3650 }}
{{- $pair := genSignedCert $name (list "127.0.0.1" "::1") (append $hosts "localhost") 3650 $ca }}
{{- $nodes = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) }}
{{- $pair = genSignedCert (printf "%s-client" $name) nil nil 3650 $ca }}
{{- $client = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) }}
{{- end }}
{{- include "raftkv.secret" (dict "root" . "name" (include "raftkv.tlsSecret" .) "type" "kubernetes.io/tls" "data" $nodes) }}
{{- if .Values.tls.existingClientSecret }}
{{- else if $client }}
{{- include "raftkv.secret" (dict "root" . "name" (include "raftkv.clientTlsSecret" .) "type" "kubernetes.io/tls" "data" $client) }}
{{- else if include "raftkv.needsClientCertificate" . }}
{{- fail (printf "The Secret %s is missing and cannot be regenerated, because the CA key was not kept. Set tls.existingClientSecret to another Secret." (include "raftkv.clientTlsSecret" .)) }}
{{- end }}
{{- end }}
