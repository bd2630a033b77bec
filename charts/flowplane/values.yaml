# Flowplane itself: web, worker, clock, watch, and the Job that migrates. Every value, with what it means;
# values.schema.json refuses others. What has to be set: image.repository, addresses, mail.from, region, networkPolicy.
# README.md says which Secrets have to be there first.

image:
  # Layout: the code in /srv/flowplane with node_modules beside it, `python` and `helm` on the path.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  # sha256:...; with it the tag is only for people.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets for pulling it.
  pullSecrets: []

addresses:
  # Where people and programs reach us, such as https://flowplane.example and https://api.flowplane.example.
  public: ""
  api: ""
  # Further names that web answers to, such as web.flowplane.svc. Those of the two addresses need not be named.
  alsoAllowed: []

secrets:
  # Secret with secret-key, master-keys, credential-pepper and email-url (smtp://user:password@host:587).
  existingSecret: flowplane
  # Without effect; still accepted.
  withLicense: false
  # true: it also has metrics-token, which a scraper of /metrics must present. Without it nobody can read /metrics.
  withMetricsToken: false

database:
  # Secrets with the address under "url", one for each role: postgresql://flowplane_owner:...@host/flowplane. Only the
  # migration holds the owner's, and only web the app's.
  ownerSecret: flowplane-database-owner
  appSecret: flowplane-database-app
  systemSecret: flowplane-database-system

broker:
  # Secret with Redis' address under "url": redis://:password@host:6379/0. Messages only ring: nothing in it has to last.
  existingSecret: flowplane-broker

authority:
  # Secret with tls.crt and tls.key: the authority that signs engines' certificates. Only worker and clock get the key.
  existingSecret: flowplane-authority

mail:
  # Sender of our mails.
  from: ""

# Without effect; still accepted.
offering: ""

options:
  # How long a removed cluster can be taken back; how long a token that we sign is good.
  undoWindowSeconds: 86400
  tokenLifetimeSeconds: 43200
  # Whether people may protect their accounts by a second factor.
  mfa: true
  # json, or text for people.
  logFormat: json
  # Requests of one organization at one web pod within ten seconds; 0: as many as come.
  apiReads: 600
  apiWrites: 200

region:
  # The first region: by default the Kubernetes cluster that we run in. More are added on the operator site.
  slug: ""
  name: ""
  # Its engines are <cluster id>.<domain>; those names have to lead to its edge, on this port.
  domain: ""
  edgePort: 443
  # Without effect; still accepted.
  edgeRestPort: null
  # What one pod of ours asks of a region's API server within a second, at most.
  requestsPerSecond: 50
  # Repository of the engine's image (engine/Containerfile), for all regions. Its tags are the releases.
  engineImage: ""
  # Values of charts/engine-cluster for this region: scheduling, storage, edge, networkPolicy.
  values: {}
  # Secret with a kubeconfig for each region, <slug>.yaml. With it nobody here has rights in our own Kubernetes cluster:
  # README.md says how to make them in the others.
  kubeconfigSecret: ""

backupStore:
  # An S3 store for engines' backups.
  enabled: false
  endpoint: ""
  region: us-east-1
  bucket: ""
  pathStyle: true
  # Secret with access-key and secret-key.
  existingSecret: flowplane-backup-store

web:
  replicas: 2
  # The whole name of another image for web alone: the release before, until all others are new (README.md).
  image: ""
  memoryMiB: 384
  cpuMillis: 100

worker:
  replicas: 2
  # Turns that one worker takes at the same time.
  concurrency: 4
  memoryMiB: 512
  cpuMillis: 100

clock:
  # Any number; a second one only takes over faster.
  replicas: 1
  memoryMiB: 384
  cpuMillis: 50

watch:
  # One is all there may be for a region, and it watches all of them.
  memoryMiB: 384
  cpuMillis: 50

migration:
  memoryMiB: 384
  cpuMillis: 100

scheduling:
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

ingress:
  # One for both addresses, which ends TLS. Without it, lead something else to the Service `web`.
  enabled: false
  className: ""
  annotations: {}
  # Secret with the certificate of both names.
  tlsSecret: ""

rbac:
  # Make the roles of worker, clock and watch, and the policy that confines what they write. false: somebody else does.
  create: true

networkPolicy:
  # Refuse everything but what is said here. Needs a network that knows NetworkPolicy. Peers are lists of
  # NetworkPolicyPeer, seen behind a Service: the address and port of the pod or host that answers at last.
  enabled: true
  # Who may reach web: the ingress controller's pods.
  webFrom: []
  # Where names are resolved, port 53.
  dns:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
      podSelector:
        matchLabels:
          k8s-app: kube-dns
  database: {peers: [], port: 5432}
  broker: {peers: [], port: 6379}
  mail: {peers: [], port: 587}
  # The API servers of all regions.
  kubernetesApi: {peers: [], port: 6443}
  backupStore: {peers: [], port: 443}

# For a trial only: a PostgreSQL and a Redis of our own, one pod each, without backups and without a second one that
# takes over. Their Secrets are the same as for others: the hosts are trial-postgres and trial-redis, and passwords are
# letters and digits.
trial:
  postgres:
    enabled: false
    # Any image with the server's programs on the path or in /usr/lib/postgresql, bash, and a user 999.
    image: postgres:16
    storageMiB: 1024
    memoryMiB: 256
  redis:
    enabled: false
    # Any image with redis-server and bash.
    image: redis:7
    memoryMiB: 128
