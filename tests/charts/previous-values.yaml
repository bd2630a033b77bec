# The defaults of chart 0.1.0: every value that it had.
cluster: {id: '', hostName: '', audience: ''}
release: {version: '', servesRest: false, mainClass: ''}
image:
  repository: camunda/zeebe
  tag: ''
  digest: ''
  pullPolicy: IfNotPresent
  pullSecrets: []
size: {brokers: 1, partitions: 1, replicationFactor: 1, memoryMiB: 640, heapMiB: 160, diskMiB: 1024, cpuMillis: 200}
replicas: null
gateway: {mode: embedded, replicas: 2, memoryMiB: 512, heapMiB: 128, cpuMillis: 100}
dataEpoch: '0'
mayBeginEmptyFrom: null
digest: ''
tls: {existingSecret: '', certificate: '', key: ''}
tokenKeys: {jwks: '', existingConfigMap: ''}
license: {existingSecret: '', key: ''}
backupStore:
  enabled: false
  endpoint: ''
  region: us-east-1
  bucket: ''
  basePath: ''
  pathStyle: true
  existingSecret: ''
  accessKey: ''
  secretKey: ''
  network: {cidr: '', port: 443}
restore:
  enabled: false
  dataEpoch: '1'
  brokers: [0]
  backup: 0
  basePath: ''
  release: ''
  mebibytes: 0
  checkpoints: {}
  memoryMiB: 512
  heapMiB: 128
  cpuMillis: 100
letGo:
  enabled: false
  brokers: [0]
beginAnew:
  enabled: false
  brokers: [0]
scheduling:
  nodeSelector: {}
  tolerations: []
  antiAffinity: preferred
  priorityClassName: ''
storage: {className: ''}
networkPolicy:
  enabled: true
  clientsFrom: []
  dns:
  - namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: kube-system}
    podSelector:
      matchLabels: {k8s-app: kube-dns}
  managementFrom: []
edge:
  kind: none
  tlsRoute: {apiVersion: gateway.networking.k8s.io/v1, gateway: '', gatewayNamespace: '', grpcListener: '', restListener: ''}
  ingress:
    className: nginx
    annotations: {nginx.ingress.kubernetes.io/ssl-passthrough: 'true', nginx.ingress.kubernetes.io/backend-protocol: GRPCS}
    restHostName: ''
  loadBalancer:
    annotations: {}
    className: ''
    sourceRanges: []
    trafficPolicy: Cluster
  nodePort: {grpc: 0, rest: 0}
monitoring:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
updateStrategy: RollingUpdate
exporters:
  environment: {}
  volume: {}
  egress: []
namespace:
  create: false
  annotations: {}
  labels: {}
card: {}
managedBy: ''
