{{- /* Refuses values that the schema can't judge. It renders nothing. */}}
{{- $name := include "raftkv.name" . }}
{{- $bootstrap := toString .Values.bootstrap }}
{{- $restores := include "raftkv.restoreId" . }}
{{- $recovery := .Values.recovery }}

{{- /* Kubernetes answers with a list, even an empty one. Without Kubernetes the result is empty. */}}
{{- $claims := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
{{- if not $claims }}
{{- $needed := list }}
{{- if has $bootstrap (list "auto" "true") }}
{{- $needed = append $needed (printf "bootstrap (false, or for a new cluster a deadline such as %q)" (dateInZone "2006-01-02T15:04:05Z" (now | dateModify "1h") "UTC")) }}
{{- end }}
{{- if not .Values.auth.existingSecret }}{{ $needed = append $needed "auth.existingSecret" }}{{ end }}
{{- if and (ne .Values.tls.mode "off") (not .Values.tls.existingSecret) }}{{ $needed = append $needed "tls.existingSecret" }}{{ end }}
{{- with $needed }}
{{- fail (printf "The chart is being rendered without access to Kubernetes, for example by helm template or Argo CD. Every render would generate new secrets or allow an empty cluster to be bootstrapped again. Set the following values: %s. For a preview, use helm install --dry-run=server." (join "; " .)) }}
{{- end }}
{{- end }}

{{- if gt (include "raftkv.foundingEnd" . | atoi) (now | dateModify "24h" | unixEpoch | atoi) }}
{{- fail "The bootstrap deadline must be at most one day in the future. Until the deadline, nodes that lose their volumes would come back as an empty database." }}
{{- end }}

{{- if and (include "raftkv.needsClientCertificate" .) .Values.tls.existingSecret (not .Values.tls.existingClientSecret) }}
{{- fail "The chart's jobs need their own client certificate, because they are not given the nodes' private key. Set tls.existingClientSecret." }}
{{- end }}

{{- with .Values.auth.existingSecret }}
{{- with (lookup "v1" "Secret" $.Release.Namespace .).data }}
{{- $data := . }}
{{- range $key, $used := dict "password" true "cluster-secret" true "backup-password" $.Values.backup.enabled "monitoring-password" $.Values.monitoring.serviceMonitor }}
{{- if and $used (not (hasKey $data $key)) }}{{ fail (printf "The Secret in auth.existingSecret is missing the key %s." $key) }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- $pods := list }}
{{- range $index := until (int .Values.shards) }}
{{- $shard := include "raftkv.shardName" (list $ (add1 $index)) }}
{{- range until (int $.Values.replicas) }}{{ $pods = append $pods (printf "%s-%d" $shard .) }}{{ end }}
{{- end }}
{{- $survivors := splitList " " $recovery.survivor | compact }}
{{- $shardsOfSurvivors := list }}
{{- range $survivors }}
{{- if not (has . $pods) }}{{ fail (printf "recovery.survivor must be one of %s, not %s." (join ", " $pods) .) }}{{ end }}
{{- $shardsOfSurvivors = append $shardsOfSurvivors (regexReplaceAll "-[0-9]+$" . "") }}
{{- if ne (len (uniq $shardsOfSurvivors)) (len $shardsOfSurvivors) }}{{ fail "recovery.survivor must not list two pods from the same shard." }}{{ end }}
{{- if lt (len (regexFindAll "[0-9a-f]{40}" $recovery.oldCluster -1)) (len $survivors) }}
{{- fail (printf "recovery.survivor requires the old shard ID in recovery.oldCluster. To find it, run: kubectl exec %s -- grep -am1 shard_id /data/raftkv/IDENTITY" .) }}
{{- end }}
{{- if $restores }}{{ fail "recovery.survivor and restore cannot be used together." }}{{ end }}
{{- end }}

{{- with .Values.restore }}
{{- if and $restores (gt (int $.Values.shards) 1) (or .beforeIndex (hasSuffix ".rdb" .from)) }}
{{- fail "An RDB file or restore.beforeIndex can restore only one shard. Use an archive with restore.until, or install with shards=1 and add shards later." }}
{{- end }}
{{- $moment := or .until .beforeIndex }}
{{- if and $moment (or (not (or .from .claim)) (hasSuffix ".rdb" .from)) }}
{{- fail "restore.until and restore.beforeIndex require an archive in restore.from or restore.claim." }}
{{- end }}
{{- end }}
{{- if and $restores (not $recovery.oldCluster) }}
{{- range $claims.items }}
{{- if has (trimPrefix "data-" .metadata.name) $pods }}
{{- fail (printf "The volume %s already exists, and a restore does not replace existing data without confirmation. Set recovery.oldCluster to the shard ID of the old data, which is then moved aside on the volumes, or to none if the volumes are empty." .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if hasKey .Values.settings "shard" }}{{ fail "settings.shard is managed by the chart. To run several shards, set the shards value instead." }}{{ end }}

{{- range (dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
{{- /* Kubernetes stores 1024Gi as 1Ti. */}}
{{- $sizes := list }}
{{- range list .spec.resources.requests.storage $.Values.persistence.size }}
{{- $units := dict "G" 1000000000 "Gi" 1073741824 "T" 1000000000000 "Ti" 1099511627776 }}
{{- $sizes = append $sizes (mul (regexFind "^[0-9]+" . | atoi) (get $units (regexFind "[A-Za-z]+$" .))) }}
{{- end }}
{{- if ne (first $sizes) (last $sizes) }}
{{- fail (printf "Kubernetes cannot change persistence.size from %s in place. See \"Grow the volumes\" in docs/operating/kubernetes.md." .spec.resources.requests.storage) }}
{{- end }}
{{- end }}
