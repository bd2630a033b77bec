apiVersion: v1
kind: Namespace
metadata:
  name: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: namespace
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
    flowplane.dev/region: north
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
  annotations:
    flowplane.dev/card.cluster_name: 'Orders: "north" & <south>'
    flowplane.dev/card.organization: org
    flowplane.dev/epoch: '7'
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: default-deny
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  podSelector: {}
  policyTypes:
  - Ingress
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: clients
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: engine-cluster
      app.kubernetes.io/component: engine
      flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
  policyTypes:
  - Ingress
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: flowplane-edge
    ports:
    - port: 26500
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: names
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  podSelector: {}
  policyTypes:
  - Egress
  egress:
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
      podSelector:
        matchExpressions:
        - key: k8s-app
          operator: In
          values:
          - kube-dns
          - coredns
          - node-local-dns
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: openshift-dns
    ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
  - to:
    - ipBlock:
        cidr: 169.254.20.10/32
    - ipBlock:
        cidr: 169.254.169.254/32
    - ipBlock:
        cidr: 169.254.10.0/24
    ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-store
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: engine-cluster
      app.kubernetes.io/component: engine
      flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
  policyTypes:
  - Egress
  egress:
  - to:
    - ipBlock:
        cidr: 198.51.100.7/32
    ports:
    - port: 9000
      protocol: TCP
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: engine
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: limits
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  hard:
    pods: '1'
    requests.cpu: '1'
    requests.memory: 1Gi
    limits.memory: 1Gi
    persistentvolumeclaims: '1'
    requests.storage: 4608Mi
    services.loadbalancers: '0'
    services.nodeports: '0'
---
apiVersion: v1
kind: LimitRange
metadata:
  name: engine
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: limits
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  limits:
  - type: Container
    default:
      memory: 64Mi
    defaultRequest:
      cpu: 10m
      memory: 64Mi
    max:
      memory: 1Gi
  - type: PersistentVolumeClaim
    max:
      storage: 4608Mi
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: engine
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: account
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: engine-tls
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: tls
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
type: kubernetes.io/tls
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCmMyVmxiUT09Ci0tLS0tRU5EIENFUlRJRklDQVRFLS0tLS0K
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCmMyVmxiUT09Ci0tLS0tRU5EIFBSSVZBVEUgS0VZLS0tLS0K
---
apiVersion: v1
kind: Secret
metadata:
  name: backup-store
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: backup-store
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
type: Opaque
data:
  access-key: YWNjZXNz
  secret-key: c2VjcmV0
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: token-keys
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: token-keys
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
data:
  certs: '{"keys": [{"kty": "RSA", "kid": "one", "n": "AQ", "e": "AQAB"}]}'
---
apiVersion: v1
kind: Service
metadata:
  name: engines
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: engine
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/component: engine
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
  ports:
  - name: management
    port: 9600
    protocol: TCP
    targetPort: management
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: gateway
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
  annotations:
    flowplane.dev/options: edge=none,serviceMonitor=false
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/component: engine
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
  ports:
  - name: grpc
    port: 26500
    protocol: TCP
    targetPort: grpc
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: engine
  namespace: fp-0c0ffee0-0000-4000-8000-000000000001
  labels:
    app.kubernetes.io/name: engine-cluster
    app.kubernetes.io/instance: orders
    app.kubernetes.io/component: engine
    app.kubernetes.io/managed-by: flowplane
    flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
spec:
  serviceName: engines
  replicas: 1
  podManagementPolicy: Parallel
  revisionHistoryLimit: 3
  updateStrategy:
    type: OnDelete
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: engine-cluster
      app.kubernetes.io/component: engine
      flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
  template:
    metadata:
      labels:
        app.kubernetes.io/name: engine-cluster
        app.kubernetes.io/instance: orders
        app.kubernetes.io/component: engine
        app.kubernetes.io/managed-by: flowplane
        flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
      annotations:
        flowplane.dev/data-epoch: '2'
        flowplane.dev/digest: 0123456789abcdef
        flowplane.dev/release: 1.2.1
        flowplane.dev/restore-from: another-cluster/1790000000
    spec:
      serviceAccountName: engine
      automountServiceAccountToken: false
      enableServiceLinks: false
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 30
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1001
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        flowplane.dev/engines: 'true'
      priorityClassName: engines
      tolerations:
      - effect: NoSchedule
        key: flowplane.dev/engines
        operator: Exists
      containers:
      - name: engine
        image: registry.example/engine:1.2.1
        imagePullPolicy: IfNotPresent
        env:
        - name: FLOWPLANE_ENGINE_ADVERTISE
          value: gateway.fp-0c0ffee0-0000-4000-8000-000000000001.svc:26500
        - name: FLOWPLANE_ENGINE_ARCHIVE_INTERVAL
          value: '60'
        - name: FLOWPLANE_ENGINE_AUDIENCE
          value: 0c0ffee0/1
        - name: FLOWPLANE_ENGINE_BACKUP_ADDRESSING
          value: path
        - name: FLOWPLANE_ENGINE_BACKUP_BUCKET
          value: engine-backups
        - name: FLOWPLANE_ENGINE_BACKUP_ENDPOINT
          value: https://store.example:9000
        - name: FLOWPLANE_ENGINE_BACKUP_PREFIX
          value: 0c0ffee0-0000-4000-8000-000000000001
        - name: FLOWPLANE_ENGINE_BACKUP_REGION
          value: us-east-1
        - name: FLOWPLANE_ENGINE_DATA
          value: /volume/data
        - name: FLOWPLANE_ENGINE_DATA_EPOCH
          value: '2'
        - name: FLOWPLANE_ENGINE_LISTEN
          value: 0.0.0.0:26500
        - name: FLOWPLANE_ENGINE_MANAGEMENT
          value: 0.0.0.0:9600
        - name: FLOWPLANE_ENGINE_MEMORY_LIMIT
          value: '480'
        - name: FLOWPLANE_ENGINE_RESTORE_FROM
          value: another-cluster/1790000000
        - name: FLOWPLANE_ENGINE_TLS_CERTIFICATE
          value: /tls/tls.crt
        - name: FLOWPLANE_ENGINE_TLS_KEY
          value: /tls/tls.key
        - name: FLOWPLANE_ENGINE_TOKEN_KEYS
          value: /token-keys/certs
        - name: FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY
          valueFrom:
            secretKeyRef:
              key: access-key
              name: backup-store
        - name: FLOWPLANE_ENGINE_BACKUP_SECRET_KEY
          valueFrom:
            secretKeyRef:
              key: secret-key
              name: backup-store
        ports:
        - name: grpc
          containerPort: 26500
          protocol: TCP
        - name: management
          containerPort: 9600
          protocol: TCP
        readinessProbe:
          httpGet:
            path: /readyz
            port: management
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 3
          successThreshold: 1
        resources:
          requests:
            cpu: '1'
            memory: 1Gi
          limits:
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: data
          mountPath: /volume
        - name: tls
          mountPath: /tls
          readOnly: true
        - name: token-keys
          mountPath: /token-keys
          readOnly: true
      volumes:
      - name: tls
        secret:
          secretName: engine-tls
          defaultMode: 288
      - name: token-keys
        configMap:
          name: token-keys
          defaultMode: 292
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
      labels:
        app.kubernetes.io/name: engine-cluster
        app.kubernetes.io/instance: orders
        app.kubernetes.io/component: engine
        app.kubernetes.io/managed-by: flowplane
        flowplane.dev/cluster: 0c0ffee0-0000-4000-8000-000000000001
    spec:
      accessModes:
      - ReadWriteOnce
      volumeMode: Filesystem
      storageClassName: encrypted
      resources:
        requests:
          storage: 4608Mi
