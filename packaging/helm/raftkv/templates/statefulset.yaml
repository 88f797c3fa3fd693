{{- range $shard := untilStep 1 (int (add1 .Values.shards)) 1 }}{{ with $ }}
{{- $name := include "raftkv.shardName" (list . $shard) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "raftkv.name" . }}-pods
  podManagementPolicy: Parallel # no pod is ready before a quorum runs
  selector:
    matchLabels: {{- include "raftkv.shardSelector" (list . $shard) | nindent 6 }}
  # Nothing in here depends on the number of pods or shards, so that scaling restarts none.
  template:
    metadata:
      labels: {{- include "raftkv.labels" (list . "node") | nindent 8 }}
        raftkv/shard: "{{ $shard }}"
      annotations:
        # The pod's files. In a ConfigMap, a change would also reach the pods that the rolling update has yet to replace.
        raftkv/raftkv.conf: {{ include "raftkv.settings" (list . $shard) | printf "%s\n" | toJson }}
        raftkv/users: {{ .Files.Get "files/users" | toJson }}
        raftkv/run.sh: {{ include "raftkv.script" (list . "run.sh") | toJson }}
        raftkv/stop.sh: {{ include "raftkv.script" (list . "stop.sh") | toJson }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "raftkv.pod" . | nindent 6 }}
      {{- $nodes := dict "matchLabels" (include "raftkv.shardSelector" (list . $shard) | fromYaml) }}
      {{- $machine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spreadOverMachines "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $machine }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $machine }}}]
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spreadOverZones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ toJson $nodes }}
      {{- /* helm upgrade --reuse-values ignores the defaults of values that the installed chart lacks. */}}
      {{- $waitMax := max .Values.quorumWaitSeconds (.Values.quorumWaitMaxSeconds | default 21600) }}
      terminationGracePeriodSeconds: {{ add $waitMax 45 }}
      containers:
        - name: raftkv
          {{- include "raftkv.container" . | nindent 10 }}
          command: [sh, /etc/raftkv/run.sh]
          lifecycle: {preStop: {exec: {command: [sh, /etc/raftkv/stop.sh]}}}
          env:
            {{- include "raftkv.env" (list . .Values.auth.user) | nindent 12 }}
            - {name: SHARD, value: "{{ $shard }}"}
            - {name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: RAFTKV_NODES, value: "$(POD_NAME).$(PODS_DOMAIN):7001"}
            - {name: LEADER_PRIORITIES, value: {{ join " " .Values.leaderPriorities | quote }}}
            - {name: QUORUM_WAIT_SECONDS, value: "{{ int .Values.quorumWaitSeconds }}"}
            - {name: QUORUM_WAIT_MAX_SECONDS, value: "{{ $waitMax }}"}
          ports:
            - {name: standalone, containerPort: 6379}
            - {name: cluster, containerPort: 7001}
            - {name: sentinel, containerPort: 26379}
            - {name: peer, containerPort: 17001}
            - {name: http, containerPort: 8001}
          # Opening a large log, or repairing one, may take minutes.
          startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 900, terminationGracePeriodSeconds: 45}
          livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6, terminationGracePeriodSeconds: 45}
          # An election must not take all pods out of the Services.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 3}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/raftkv, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ $name }}}
              - downwardAPI:
                  items:
                    {{- range list "raftkv.conf" "users" "run.sh" "stop.sh" }}
                    - {path: {{ . }}, fieldRef: {fieldPath: "metadata.annotations['raftkv/{{ . }}']"}}
                    {{- end }}
              - secret:
                  name: {{ include "raftkv.authSecret" . }}
                  items: [{key: cluster-secret, path: auth/cluster-secret}, {key: password, path: auth/password}]
              - secret:
                  name: {{ include "raftkv.authSecret" . }}
                  optional: true
                  items: [{key: monitoring-password, path: auth/monitoring-password}, {key: backup-password, path: auth/backup-password}]
              {{- if ne .Values.tls.mode "off" }}
              - secret:
                  name: {{ include "raftkv.tlsSecret" . }}
                  items: [{key: ca.crt, path: tls/ca.crt}, {key: tls.crt, path: tls/tls.crt}, {key: tls.key, path: tls/tls.key}]
              {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
{{- if gt (int .Values.replicas) 2 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "raftkv.labels" (list . "node") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "raftkv.shardSelector" (list . $shard) | nindent 6 }}
{{- end }}
{{- end }}{{ end }}
