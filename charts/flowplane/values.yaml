# The Flowplane control plane: web, worker, clock, watch and the migration Job. values.schema.json rejects values that
# are not listed here. Required: image.repository, addresses, mail.from, region and networkPolicy.
# docs/admin/install-kubernetes.md lists the Secrets that you must create first.
# trial.yaml has all values for a trial, which needs no Secrets from you.
# The folder platforms has values for EKS, GKE, AKS and OpenShift.

global:
  # Replaces the registry in the name of every image, the first region's engines included.
  imageRegistry: ""
  # Added to image.pullSecrets, and to those of the first region's engines.
  imagePullSecrets: []

image:
  # The image must have the code and node_modules in /srv/flowplane, and `python` and `helm` on the PATH.
  # Without a tag or digest.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:... Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

addresses:
  # URLs of the console and the API, such as https://flowplane.example and https://api.flowplane.example.
  public: ""
  api: ""
  # Extra host names that web accepts, such as web.flowplane.svc. The two above are always accepted.
  alsoAllowed: []

# Addresses or CIDR networks of the proxies in front of web, whose X-Forwarded-For and X-Forwarded-Proto it trusts.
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
  # Accepted but ignored.
  withLicense: false
  # Set to true if the Secret also has metrics-token, which scrapers must present. Without it, /metrics is inaccessible.
  withMetricsToken: false

database:
  # Secrets with the database URL, one per role: postgresql://flowplane_owner:...@host/flowplane. Only migration and
  # backup get the owner URL, and only web gets the app URL.
  ownerSecret: flowplane-database-owner
  appSecret: flowplane-database-app
  systemSecret: flowplane-database-system
  secretKeys: {owner: url, app: url, system: url}

broker:
  # Secret with the Redis URL: redis://:password@host:6379/0. Messages are only notifications and need no persistence.
  existingSecret: flowplane-broker
  secretKeys: {url: url}

authority:
  # Secret with tls.crt and tls.key of the CA that signs engine certificates. Worker, clock and backup get the key.
  existingSecret: flowplane-authority
  secretKeys: {certificate: tls.crt, key: tls.key}

mail:
  # Sender address of outgoing mail.
  from: ""

# docs/admin/sign-in.md explains these values.
signIn:
  # Who may sign up: open, closed, domain or invitation. Empty: domain if signUpDomains is set, and otherwise open.
  signUp: ""
  # The only domains that new addresses may have, such as [example.com]. List each subdomain.
  signUpDomains: []
  # Whether the operator site needs a second factor. With options.mfa: false it never does.
  operatorMfa: true
  # Company sign-in by OpenID Connect. The redirect URI is <addresses.public>/accounts/oidc/callback/.
  oidc:
    enabled: false
    issuer: ""
    clientId: ""
    # The button says "Sign in with <name>".
    name: ""
    # Secret with client-secret. Only web gets it.
    existingSecret: flowplane-oidc
    # Set to true if the Secret also has ca.crt, the CA of the provider's certificate.
    withCa: false
    secretKeys: {clientSecret: client-secret, ca: ca.crt}
    # Addresses at these domains count as verified if the provider sends no email_verified, like Microsoft Entra ID.
    trustedDomains: []
    # Whether they also do if it sends false, like Okta.
    trustUnverified: false
    # Claims that every sign-in must have, such as hd=example.com for Google.
    requiredClaims: []
    # Whether only operators may sign in with a password or passkey.
    only: false

# Payment by card, which docs/admin/billing.md explains. Without it, invoices are allocated to cost centres.
stripe:
  enabled: false
  # Secret with secret-key and webhook-secret. Only web and clock get it.
  existingSecret: flowplane-stripe
  secretKeys: {secretKey: secret-key, webhookSecret: webhook-secret}
  # How long after the warning of an overdue invoice an organization can still create clusters.
  graceDays: 14

# Accepted but ignored.
offering: ""

options:
  # How long a cluster deletion can be undone.
  undoWindowSeconds: 86400
  # How long an invoice stays a draft, and how long after that it is due.
  billingReviewHours: 72
  billingDueDays: 14
  # The currency of the starting prices, and of organizations without their own. Empty: EUR.
  billingCurrency: ""
  # How long an access token is valid.
  tokenLifetimeSeconds: 43200
  # Whether users may enable two-factor authentication.
  mfa: true
  # json or text.
  logFormat: json
  # Rate limits: requests per organization and web pod in ten seconds. 0 means unlimited.
  apiReads: 600
  apiWrites: 200

region:
  # The first region: by default the Kubernetes cluster that Flowplane runs in. Add more on the operator site.
  slug: ""
  name: ""
  # Engines are reached at <cluster id>.<domain> on edgePort. These names must resolve to the region's edge.
  domain: ""
  edgePort: 443
  # Accepted but ignored.
  edgeRestPort: null
  # Maximum request rate from one Flowplane pod to a region's API server.
  requestsPerSecond: 50
  # Repository of the engine's image (engine/Containerfile), for all regions. Its tags are the releases.
  engineImage: ""
  # Values of charts/engine-cluster for this region: scheduling, storage, edge, networkPolicy and so on.
  # Engines inherit only `global` from this file.
  values: {}
  # Secret with one kubeconfig per region, named <slug>.yaml. If set, Flowplane gets no permissions in the Kubernetes
  # cluster that it runs in. README.md explains how to grant them in the others.
  kubeconfigSecret: ""

edge:
  # Runs HAProxy as the first region's edge, and opens the network policies between it, the engines and Flowplane.
  # Make *.<region.domain> resolve to the Service `edge`, which listens on region.edgePort.
  enabled: false
  # Any image with haproxy 3.0 or later, and sleep.
  image: docker.io/haproxy:3.0
  replicas: 2
  # As for web.
  minReadySeconds: 0
  stopDelaySeconds: 10
  # For each pod: 0 means 1,000 for each 32 MiB of memoryMiB, or 4,000 if `resources` limits the memory instead.
  # The default of 32,000 is eight for each of the 4,000 clusters that a region admits.
  maxConnections: 0
  # For each pod too. A cluster gets fewer while the pod is crowded (docs/admin/kubernetes.md).
  maxConnectionsPerCluster: 2000
  # The DNS domain of the Kubernetes cluster's Services.
  clusterDomain: cluster.local
  service:
    # With NodePort, region.edgePort is also the node port, so it must be in Kubernetes' range for those.
    type: LoadBalancer
    annotations: {}
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
  memoryMiB: 1024
  cpuMillis: 100
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}

waker:
  # Lets unused clusters sleep without a pod, and lets the edge hold connections while an engine starts
  # (docs/admin/sleeping-clusters.md). It has an effect only with edge.enabled and rbac.create.
  enabled: false
  replicas: 2
  # In each zone, placeholder pods keep room for this share of the sleepers, and at least for the largest one. Each has
  # a small disk, which holds a slot on its machine. 0 turns them off.
  headroomPercent: 5
  # A placeholder requests what a sleeper does, but at least this. Raise it if your platform adds sidecars to engines.
  headroomPodMiB: 32
  headroomPodCpuMillis: 10
  memoryMiB: 256
  cpuMillis: 20
  resources: {}
  podLabels: {}
  podAnnotations: {}

backupStore:
  # An S3 store for engines' backups.
  enabled: false
  endpoint: ""
  region: us-east-1
  bucket: ""
  pathStyle: true
  # Secret with access-key and secret-key.
  existingSecret: flowplane-backup-store
  # A Secret with the same entries for web, which needs fewer rights (docs/admin/connections.md). Defaults to existingSecret.
  webSecret: ""
  secretKeys: {accessKey: access-key, secretKey: secret-key}
  # Use the pods' cloud identity instead of those Secrets.
  identity: false
  # The role and the token service for engines' scoped keys, if the store needs them.
  roleArn: ""
  stsEndpoint: ""
  # A Secret whose entry stores.yaml has the regions' own stores and second sites. It works without `enabled` too.
  regionsSecret: ""
  # The same for web. Defaults to regionsSecret.
  webRegionsSecret: ""

web:
  replicas: 2
  # For a load balancer that sends to pods directly: how long it needs to start using a pod, and to stop using one.
  minReadySeconds: 0
  stopDelaySeconds: 5
  # Full image name for web only. Keeps web on the previous release until the other processes are upgraded (README.md).
  image: ""
  memoryMiB: 384
  cpuMillis: 100
  # Every process has the next five values.
  # Container resources, such as {limits: {cpu: 500m}}. They override memoryMiB and cpuMillis.
  resources: {}
  # Added to the Deployment or Job.
  annotations: {}
  # Added to the top-level values of the same name.
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

worker:
  replicas: 2
  # Concurrent reconciliations per worker.
  concurrency: 4
  memoryMiB: 512
  cpuMillis: 100
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

clock:
  # Any number works. A second replica only speeds up failover.
  replicas: 1
  # Above 4,000 clusters in all regions together, set 640.
  memoryMiB: 384
  cpuMillis: 50
  resources: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

watch:
  # Always one replica, which watches all regions. A region allows only one watch process.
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

backup:
  # A CronJob that backs up Flowplane's own database and keys (docs/admin/backup-of-flowplane.md). Engines use backupStore.
  enabled: false
  # In UTC.
  schedule: "0 2 * * *"
  # Public keys (age1...) to encrypt the files for.
  recipients: []
  # PersistentVolumeClaim for the files. Its file system needs hard links. Old files are never deleted.
  existingClaim: ""
  # An image whose pg_dump and pg_restore the backup uses, such as postgres:18. They must be as new as the server.
  # Empty: trial.postgres.image if that server is enabled, and otherwise Flowplane's own image, which has version 17.
  postgresImage: ""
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

# Gives each container the liveness or readiness probe that it lacks, for platforms that require both. These probes
# pass while the container runs. For engines, repeat it in region.values.
lenientProbes: false

# As env, envFrom, volumes and volumeMounts in a pod's spec, for all processes and the migration.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

outboundProxy:
  # An HTTP proxy for organizations' webhooks, token issuers and identity providers. For engines, repeat it in region.values.
  # Give http://HOST:PORT, or a Secret whose entry `key` is http://USER:PASSWORD@HOST:PORT.
  url: ""
  existingSecret: ""
  key: url
  # Domains, addresses and networks that are reached directly.
  exceptions: []
  # Exact names that the proxy looks up itself. Their addresses are not checked. For all others it gets an IP address.
  hosts: []
  # The proxy, for the network policy: a list of NetworkPolicyPeer. To close the direct way, disable networkPolicy.outbound.
  peers: []
  # Its port there. 0 means that of `url`, or 3128 with a Secret.
  port: 0

caBundle:
  # A Secret or ConfigMap with extra CA certificates (PEM) to trust for the backup store, mail and Redis. For
  # PostgreSQL, add ?sslmode=verify-full&sslrootcert=/etc/ca-bundle/ca.crt to the database URLs.
  existingSecret: ""
  existingConfigMap: ""
  key: ca.crt

serviceAccount:
  # Added to all ServiceAccounts but the edge's.
  annotations: {}

service:
  # The Service `web` serves plain HTTP, so TLS must terminate in front of it.
  type: ClusterIP
  annotations: {}
  loadBalancerSourceRanges: []
  # With IPv6 or a dual stack here, web listens on IPv6 too. An IPv6-only cluster needs ipFamilies: [IPv6].
  ipFamilies: []
  ipFamilyPolicy: ""

ingress:
  # One Ingress that terminates TLS for both addresses. Without it, route traffic to the Service `web` yourself.
  enabled: false
  className: ""
  annotations: {}
  # Secret with a certificate for both host names.
  tlsSecret: ""
  # true: a load balancer holds the certificate (such as an AWS ALB), so there is no tlsSecret.
  externalTls: false

httpRoute:
  # A route of the Gateway API for both addresses, in place of the Ingress.
  enabled: false
  # Such as [{name: edge, namespace: gateways, sectionName: https}].
  parentRefs: []
  annotations: {}
  # Adds a HealthCheckPolicy, without which GKE's Gateway considers the web pods unhealthy.
  gkeHealthCheck: false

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
  # Create the roles for worker, clock and watch, and the policy that restricts their writes. false: provide your own.
  create: true

networkPolicy:
  # Deny all traffic that is not allowed here. Requires a network plugin that enforces NetworkPolicy. Peers are lists of
  # NetworkPolicyPeer. For a Service, use the address and port of the pod or host behind it. On EKS, a list of addresses
  # also needs the Service's own address.
  enabled: true
  # Peers that may reach web: the ingress controller's pods.
  webFrom: []
  # Additional peers, for /metrics: the Prometheus pods.
  metricsFrom: []
  # DNS servers: a list of NetworkPolicyPeer.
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
    # LocalDNS of AKS.
    - ipBlock: {cidr: 169.254.10.0/24}
  # The ports of those peers; OpenShift's DNS pods listen on 5353. A link-local address only ever gets port 53.
  dnsPorts: [53, 5353]
  # Also opens port 53 at every address, for a DNS server on the machine that no peer matches.
  dnsAnyAddress: false
  # Extra NetworkPolicy egress rules, for example for Redis Sentinel, a proxy or a service mesh's control plane.
  extraEgress: []
  database: {peers: [], port: 5432}
  broker: {peers: [], port: 6379}
  mail: {peers: [], port: 587}
  # The API servers of all regions. anyAddress replaces the peers, and opens `port` and 443 at every address.
  kubernetesApi: {peers: [], port: 6443, anyAddress: false}
  backupStore: {peers: [], port: 443}
  # The store's token service (STS), if it has another address than the store. Without peers, backupStore.identity and
  # backupStore.roleArn let web, worker and clock reach port 443 of the public addresses that `outbound` allows.
  tokenService: {peers: [], port: 443}
  # The provider of signIn.oidc, with its token and UserInfo endpoints.
  oidc: {peers: [], port: 443}
  # api.stripe.com, if stripe.enabled is true.
  stripe: {peers: [], port: 443}
  # Lets web and clock reach public addresses, for organizations' webhooks, token issuers and identity providers. List
  # your own public networks under except. A private one needs extraEgress and FLOWPLANE_OUTBOUND_PRIVATE_NETWORKS.
  outbound: {enabled: true, ports: [443], except: []}
  # The clusters' own addresses, where web asks their views: the edge proxies of all regions. For node ports, endPort
  # makes port the first of a range. The chart's own edge needs no entry.
  engines: {peers: [], port: 443, endPort: 0}

# For evaluation only: a bundled PostgreSQL and Redis, one pod each, without backups or failover. They use the same
# Secrets as external servers. Use the hosts trial-postgres and trial-redis, and alphanumeric passwords.
trial:
  # Generates all Secrets, shows mail in the console instead of sending it, and lets a port-forward to the edge reach the
  # console and the API. Turn it on with the file trial.yaml.
  standalone: false
  postgres:
    enabled: false
    # Any image with the server's programs on the path or in /usr/lib/postgresql, bash, and a user 999.
    image: docker.io/postgres:16
    storageMiB: 1024
    memoryMiB: 256
    resources: {}
  redis:
    enabled: false
    # Any image with redis-server and bash.
    image: docker.io/redis:7
    memoryMiB: 128
    resources: {}
  # A backup store in one pod, in place of backupStore.endpoint. It has no scoped keys, so all engines share its key.
  store:
    enabled: false
    # Any image with rclone, sh and find. Before 1.75, rclone keeps a whole upload in memory.
    image: docker.io/rclone/rclone:1.75.2
    storageMiB: 4096
    memoryMiB: 256
    resources: {}
