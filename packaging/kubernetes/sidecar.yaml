# An application and its sidecar proxy, beside the Helm release "raftkv"; see docs/using/sidecar.md.
# Requires Kubernetes 1.29 or later.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: raftkv-proxy
          image: REGISTRY/raftkv:VERSION
          restartPolicy: Always # a sidecar container starts before the application, and stops after it
          command: [raftkv-cli, proxy, "--listen=127.0.0.1:6400", "--http=[$(POD_IP)]:8400", --max_memory=128MiB]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: RAFTKV_NODES, value: "raftkv-cluster:7001"}
            - {name: RAFTKV_USER, value: app}
            - {name: RAFTKV_PASSWORD_FILE, value: /etc/raftkv/password}
            # Remove the next line if the nodes do not use TLS. Uncomment the other two if they require client certificates.
            - {name: RAFTKV_CACERT, value: /etc/raftkv/ca.crt}
            # - {name: RAFTKV_CERT, value: /etc/raftkv/tls.crt}
            # - {name: RAFTKV_KEY, value: /etc/raftkv/tls.key}
          ports: [{name: proxy-metrics, containerPort: 8400}]
          startupProbe:
            httpGet: {path: /readyz, port: 8400}
            periodSeconds: 1
            failureThreshold: 300
          # There is no readiness probe, because an election would make all of the application's pods unready at once.
          livenessProbe:
            httpGet: {path: /livez, port: 8400}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 256Mi}
          volumeMounts: [{name: login, mountPath: /etc/raftkv, readOnly: true}]
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      containers:
        # Replace this counter with your application.
        - name: app
          image: REGISTRY/raftkv:VERSION
          command: [redis-cli, -p, "6400", --user, app, -r, "-1", -i, "0.1", INCR, "app:counter"]
          env:
            - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: app-raftkv, key: password}}}
          securityContext: *restricted
      volumes:
        - {name: login, secret: {secretName: app-raftkv}}
