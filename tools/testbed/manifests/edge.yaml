# The entry point for clients, for tests that install no edge. It has the configuration of the edge in Flowplane's chart.
apiVersion: v1
kind: Namespace
metadata:
  name: flowplane-edge
  labels: {"pod-security.kubernetes.io/enforce": restricted}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: edge, namespace: flowplane-edge}
data:
  haproxy.cfg: $CONFIGURATION
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: edge, namespace: flowplane-edge, labels: {app.kubernetes.io/name: edge}}
spec:
  replicas: 1
  selector: {matchLabels: {app.kubernetes.io/name: edge}}
  template:
    metadata: {labels: {app.kubernetes.io/name: edge}}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 1001, runAsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: haproxy
          image: $IMAGE
          imagePullPolicy: Never
          args: [-W, -db, -f, /etc/edge/haproxy.cfg]
          env:
            - {name: EDGE_PORT, value: "8443"}
            - {name: CLUSTER_DOMAIN, value: cluster.local}
            - {name: MAX_CONNECTIONS, value: "2000"}
            - {name: CLUSTER_CONNECTIONS, value: "2000"}
            - {name: TOTAL_CONNECTIONS, value: "2700"}
          ports: [{name: tls, containerPort: 8443}, {name: health, containerPort: 8404}]
          startupProbe: {httpGet: {path: /, port: health}, periodSeconds: 1, failureThreshold: 300}
          resources: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 128Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: configuration, mountPath: /etc/edge, readOnly: true}]
      volumes: [{name: configuration, configMap: {name: edge}}]
---
apiVersion: v1
kind: Service
metadata: {name: edge, namespace: flowplane-edge}
spec:
  selector: {app.kubernetes.io/name: edge}
  clusterIP: "$EDGE"
  ports: [{name: tls, port: 443, targetPort: tls}]
