# Flowplane itself: web, worker, clock, watch, and the Job that migrates. Every value, with what it means;
# values.schema.json refuses others. What has to be set: image.repository, addresses, mail.from, region, networkPolicy.
# README.md says which Secrets have to be there first.

global:
  # Replaces the registry in the name of every image, the first region's engines included.
  imageRegistry: ""
  # Added to image.pullSecrets, and to those of the first region's engines.
  imagePullSecrets: []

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

# Addresses or CIDR networks of the proxies in front of web, whose X-Forwarded-For and X-Forwarded-Proto it believes.
# null: all private networks (README.md says when to narrow that). []: none.
trustedProxies: null

secrets:
  # Secret with secret-key, master-keys, credential-pepper and email-url (smtp://user:password@host:587).
  existingSecret: flowplane
  # Here and below, secretKeys says what the keys are called in your Secret.
  secretKeys:
    secretKey: secret-key
    masterKeys: master-keys
    credentialPepper: credential-pepper
    emailUrl: email-url
    metricsToken: metrics-token
  # Without effect; still accepted.
  withLicense: false
  # true: it also has metrics-token, which a scraper of /metrics must present. Without it nobody can read /metrics.
  withMetricsToken: false

database:
  # Secrets with the address, one for each role: postgresql://flowplane_owner:...@host/flowplane. Only the
  # migration holds the owner's, and only web the app's.
  ownerSecret: flowplane-database-owner
  appSecret: flowplane-database-app
  systemSecret: flowplane-database-system
  secretKeys: {owner: url, app: url, system: url}

broker:
  # Secret with Redis' address: redis://:password@host:6379/0. Messages only ring: nothing in it has to last.
  existingSecret: flowplane-broker
  secretKeys: {url: url}

authority:
  # Secret with tls.crt and tls.key: the authority that signs engines' certificates. Only worker and clock get the key.
  existingSecret: flowplane-authority
  secretKeys: {certificate: tls.crt, key: tls.key}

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
  # Values of charts/engine-cluster for this region: scheduling, storage, edge, networkPolicy and so on.
  # Engines inherit only `global` from this file.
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
  secretKeys: {accessKey: access-key, secretKey: secret-key}

web:
  replicas: 2
  # The whole name of another image for web alone: the release before, until all others are new (README.md).
  image: ""
  memoryMiB: 384
  cpuMillis: 100
  # Each process has the next five. As in a container, such as {limits: {cpu: 500m}}; it wins over the two above.
  resources: {}
  # Of its Deployment or Job.
  annotations: {}
  # Added to those for all processes.
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

worker:
  replicas: 2
  # Turns that one worker takes at the same time.
  concurrency: 4
  memoryMiB: 512
  cpuMillis: 100
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

clock:
  # Any number; a second one only takes over faster.
  replicas: 1
  memoryMiB: 384
  cpuMillis: 50
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

watch:
  # One is all there may be for a region, and it watches all of them.
  memoryMiB: 384
  cpuMillis: 50
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

migration:
  memoryMiB: 384
  cpuMillis: 100
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

scheduling:
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  # By default the pods of one process prefer different zones (affinity) and nodes (a constraint).
  affinity: {}
  # Without a labelSelector a constraint selects the pods of the same process.
  topologySpreadConstraints: []

# Added to every object and pod.
commonLabels: {}
commonAnnotations: {}
# Added to pods only.
podLabels: {}
podAnnotations: {}

# As in a pod's spec; any user but root works. On OpenShift set all three to null, and the platform assigns them.
podSecurityContext:
  runAsUser: 1001
  runAsGroup: 1001
  fsGroup: 1001

# As env, envFrom, volumes and volumeMounts in a pod's spec, for all processes and the migration.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

caBundle:
  # A Secret or a ConfigMap with certificate authorities (PEM) to trust beside the system's, for the backup store,
  # mail and Redis. PostgreSQL needs ?sslmode=verify-full&sslrootcert=/etc/ca-bundle/ca.crt in its addresses.
  existingSecret: ""
  existingConfigMap: ""
  key: ca.crt

serviceAccount:
  # Added to all ServiceAccounts.
  annotations: {}

service:
  # The Service `web`, which speaks plain HTTP: TLS has to end in front of it.
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []
  # With IPv6 or a dual stack here, web listens on IPv6 too. An IPv6-only cluster needs ipFamilies: [IPv6].
  ipFamilies: []
  ipFamilyPolicy: ""

ingress:
  # One for both addresses, which ends TLS. Without it, lead something else to the Service `web`.
  enabled: false
  className: ""
  annotations: {}
  # Secret with the certificate of both names.
  tlsSecret: ""
  # true: a load balancer holds the certificate (such as an AWS ALB), so there is no tlsSecret.
  externalTls: false

httpRoute:
  # A route of the Gateway API for both addresses, in place of the Ingress.
  enabled: false
  # Such as [{name: edge, namespace: gateways, sectionName: https}].
  parentRefs: []
  annotations: {}

monitoring:
  serviceMonitor:
    # The Prometheus operator scrapes each web pod. It needs secrets.withMetricsToken and networkPolicy.metricsFrom.
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    # The alerts of files/alerts.yaml.
    enabled: false
    labels: {}

rbac:
  # Make the roles of worker, clock and watch, and the policy that confines what they write. false: somebody else does.
  create: true

networkPolicy:
  # Refuse everything but what is said here. Needs a network that knows NetworkPolicy. Peers are lists of
  # NetworkPolicyPeer, seen behind a Service: the address and port of the pod or host that answers at last.
  enabled: true
  # Who may reach web: the ingress controller's pods.
  webFrom: []
  # Who else may, for /metrics: Prometheus' pods.
  metricsFrom: []
  # Where names are resolved: a list of NetworkPolicyPeer.
  dns:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: kube-system}
      podSelector:
        matchExpressions:
          - {key: k8s-app, operator: In, values: [kube-dns, coredns, node-local-dns]}
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: openshift-dns}
    # NodeLocal DNSCache, and GKE's Cloud DNS.
    - ipBlock: {cidr: 169.254.20.10/32}
    - ipBlock: {cidr: 169.254.169.254/32}
  # The ports of those peers; OpenShift's DNS pods listen on 5353. A link-local address only ever gets port 53.
  dnsPorts: [53, 5353]
  # Further egress rules, as in a NetworkPolicy: Redis Sentinel, a proxy, a mesh's control plane.
  extraEgress: []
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
    resources: {}
  redis:
    enabled: false
    # Any image with redis-server and bash.
    image: redis:7
    memoryMiB: 128
    resources: {}
