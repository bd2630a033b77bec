# The entry point for clients. The first label of the SNI host name is the cluster id, which determines the Service. The
# edge therefore needs no per-cluster configuration, and it does not decrypt traffic.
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
  haproxy.cfg: |
    global
        log stdout format raw daemon
        maxconn 2000
    resolvers cluster
        nameserver dns $NAME_SERVER:53
        accepted_payload_size 8192
        resolve_retries 3
        timeout resolve 1s
        timeout retry 1s
        hold valid 2s
        hold obsolete 0s
        hold nx 0s
    defaults
        mode tcp
        log global
        option tcplog
        timeout connect 5s
        # Job workers use long polling.
        timeout client 1h
        timeout server 1h
    frontend tls
        bind :8443
        tcp-request inspect-delay 5s
        tcp-request content reject unless { req.ssl_hello_type 1 }
        tcp-request content set-var(sess.cluster) req.ssl_sni,lower,field(1,.)
        tcp-request content reject unless { var(sess.cluster) -m reg ^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$$ }
        tcp-request content do-resolve(sess.address,cluster,ipv4) str(gateway.fp-),concat(,sess.cluster,.svc.cluster.local)
        tcp-request content reject unless { var(sess.address) -m found }
        tcp-request content set-dst var(sess.address)
        tcp-request content set-dst-port int(26500)
        default_backend engines
    backend engines
        server engine 0.0.0.0:0
    frontend health
        mode http
        bind :8404
        http-request return status 200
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
