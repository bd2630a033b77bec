# Previous defaults of charts/flowplane, which `helm upgrade --reuse-values` uses instead of the current ones.
image:
  repository: ''
  tag: ''
  digest: ''
  pullPolicy: IfNotPresent
  pullSecrets: []
addresses:
  public: ''
  api: ''
  alsoAllowed: []
secrets: {existingSecret: flowplane, withLicense: false, withMetricsToken: false}
database: {ownerSecret: flowplane-database-owner, appSecret: flowplane-database-app, systemSecret: flowplane-database-system}
broker: {existingSecret: flowplane-broker}
authority: {existingSecret: flowplane-authority}
mail: {from: ''}
offering: ''
options: {undoWindowSeconds: 86400, tokenLifetimeSeconds: 43200, mfa: true, logFormat: json, apiReads: 600, apiWrites: 200}
region:
  slug: ''
  name: ''
  domain: ''
  edgePort: 443
  edgeRestPort: null
  requestsPerSecond: 50
  engineImage: ''
  values: {}
  kubeconfigSecret: ''
backupStore: {enabled: false, endpoint: '', region: us-east-1, bucket: '', pathStyle: true, existingSecret: flowplane-backup-store}
web: {replicas: 2, image: '', memoryMiB: 384, cpuMillis: 100}
worker: {replicas: 2, concurrency: 4, memoryMiB: 512, cpuMillis: 100}
clock: {replicas: 1, memoryMiB: 384, cpuMillis: 50}
watch: {memoryMiB: 384, cpuMillis: 50}
migration: {memoryMiB: 384, cpuMillis: 100}
scheduling:
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
ingress:
  enabled: false
  className: ''
  annotations: {}
  tlsSecret: ''
rbac: {create: true}
networkPolicy:
  enabled: true
  webFrom: []
  dns:
  - namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: kube-system}
    podSelector:
      matchLabels: {k8s-app: kube-dns}
  database:
    peers: []
    port: 5432
  broker:
    peers: []
    port: 6379
  mail:
    peers: []
    port: 587
  kubernetesApi:
    peers: []
    port: 6443
  backupStore:
    peers: []
    port: 443
trial:
  postgres: {enabled: false, image: 'postgres:16', storageMiB: 1024, memoryMiB: 256}
  redis: {enabled: false, image: 'redis:7', memoryMiB: 128}
