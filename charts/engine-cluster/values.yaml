# One engine in its own namespace. Required: cluster, release.version, image.repository, tls, tokenKeys and
# networkPolicy.clientsFrom. The chart rejects values that are not listed here or in without-effect.yaml.

global:
  # Replaces the registry in the image name.
  imageRegistry: ""
  # Added to image.pullSecrets.
  imagePullSecrets: []

cluster:
  # Permanent id. Used as the label flowplane.dev/cluster and as the folder for backups.
  id: ""
  # Host name that clients connect to. The certificate must cover it, and an edge uses it for SNI routing.
  hostName: ""
  # Required "aud" claim of access tokens. Clusters that trust the same keys must have different audiences.
  audience: ""

release:
  # Engine release, such as "1.2.0". A newer release copies the data before opening it, to allow a rollback.
  version: ""

image:
  # Image name without a tag. There is no default: README.md explains how to build the image.
  repository: ""
  # Defaults to release.version.
  tag: ""
  # sha256:... Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

size:
  # Equal groups of nodes, among which the partitions are divided. With several, `brokers` must be cells x
  # replicationFactor, and `partitions` a multiple of cells. Above 1 it needs release 1.8.
  cells: 1
  # Nodes, each a pod with a volume. Exactly 1 without replication, otherwise at least replicationFactor.
  brokers: 1
  # 1 to 32 partitions, and 1, 3 or 5 copies of the log. Above 1 they need release 1.1. README.md says how they grow.
  partitions: 1
  replicationFactor: 1
  # The partitions of the first start, once `partitions` was raised. It never changes. Needs release 1.7.
  messagePartitions: 0
  # A pod's memory, as request and limit. The node may use (memoryMiB - 128) / 2; log server, view and snapshots need
  # the rest. Releases before 1.4.0 have no view, and may use 32 MiB more.
  memoryMiB: 640
  # Disk space for data. The volume is 2 x diskMiB + 512, to fit rollback data and a reserve. README.md says how
  # it grows. The view's history may take a quarter of diskMiB.
  diskMiB: 1024
  # CPU request in millicores.
  cpuMillis: 200

resources:
  limits:
    # Such as 500m or 2, if a policy requires a limit. It throttles the engine even while the machine is idle.
    cpu: ""

quota:
  # Extra namespace quota for each pod, beyond its size: for an injected sidecar, or to expand the claim manually.
  extraCpuMillis: 0
  extraMemoryMiB: 0
  extraDiskMiB: 0
  # The size of existing pods and volumes, if `size` is now smaller. Without it, the pods that still have the previous
  # size fill the quota, and a replaced pod cannot be created.
  inUse: {cpuMillis: 0, memoryMiB: 0, volumeMiB: 0}

# Number of pods. Defaults to `size.brokers`. 0 suspends the cluster and keeps its volumes.
replicas: null

# The data timeline, as a string. "0" is the cluster's original data, and each restore adds one.
dataEpoch: "0"
# The backup that a timeline above 0 starts from: "FOLDER/NUMBER" in the backupStore bucket.
restoreFrom: ""
# Set this once the engine has served. An empty volume is then an error, instead of a fresh start or another restore.
requireData: false
# How many of the last cells are being added. They start empty, whatever requireData and restoreFrom say.
newCells: 0
# With replication and requireData: engine-0 turns a single node's data into the cluster's. Needs release 1.7.
fromSingleNode: false
# Even new data leaves the jobs of connectors to workers, until a person switches the connectors on.
keepConnectorJobs: false
# The cluster's page in the console, for the links in its alerts. Needs release 1.7.
consoleUrl: ""
# For moves between regions. The number is the engine's option --placement, without which the others have no effect.
# They are the options of those names. Needs release 1.7.
placement: {number: null, ownerUrl: "", earlierAudiences: [], sealedFor: 0, prefetch: 0}
# Any text. Changing it restarts the pods according to updateStrategy. New backupStore keys need such a restart.
digest: ""

tls:
  # Certificate chain and private key (PEM), in an existing Secret or inline. secretKeys names the entries in that
  # Secret. A new pair needs no restart.
  existingSecret: ""
  secretKeys: {certificate: tls.crt, key: tls.key}
  certificate: ""
  key: ""

clusterSecret:
  # With replication: at least 32 characters that authenticate and encrypt the traffic between this cluster's nodes. Name
  # an existing Secret and its entry, or give the value. With neither, `helm install` generates one, and upgrades keep
  # it. `helm template` cannot see that one, so tools that apply its output need existingSecret.
  existingSecret: ""
  key: secret
  value: ""

sealingKeys:
  # Random keys, separated by commas, for the settings in backups. The first one seals, and all open. Name an existing
  # Secret and its entry, or give the value. With neither, the engine uses backupStore's secret key.
  # From release 1.9, running nodes read a change.
  existingSecret: ""
  key: keys
  value: ""

tokenKeys:
  # Public keys that verify access tokens: a JSON Web Key Set (RS256 or ES256), with an optional list of accepted
  # "issuers" next to "keys". A change takes effect within minutes and needs no restart.
  jwks: ""
  # Alternative to jwks: a ConfigMap that has the key set under `key`.
  existingConfigMap: ""
  key: certs

auth:
  # The token endpoint at which the engine checks a user and password (HTTP Basic) below /engine-rest. Flowplane sets
  # its own, unless the region's values name another. See also networkPolicy.tokenEndpoint. Needs release 1.8.
  tokenUrl: ""

backupStore:
  # An S3 store for the engine's backups.
  enabled: false
  endpoint: ""
  region: us-east-1
  bucket: ""
  # Folder in the bucket. Defaults to cluster.id. Must be unique to this cluster.
  basePath: ""
  pathStyle: true
  # S3 credentials, in an existing Secret or inline. secretKeys names the entries in that Secret.
  existingSecret: ""
  secretKeys: {accessKey: access-key, secretKey: secret-key}
  accessKey: ""
  secretKey: ""
  # From release 1.7, instead of those and with sealingKeys: an AWS credentials file, which can change without a restart,
  # and its profile. Or `identity`, if the platform gives the pod one through serviceAccount.annotations or extraEnv.
  # `identity` opens the agent of EKS Pod Identity, and port 443 of the addresses that networkPolicy.webhooks allows.
  credentials: ""
  profile: ""
  identity: false
  network:
    # The store's addresses and port. Apart from DNS and webhooks, this is the only egress allowed by default.
    cidr: ""
    # Beside or instead of cidr, such as the pods of a store in this Kubernetes cluster: a list of NetworkPolicyPeer.
    peers: []
    port: 443

# How often the engine copies its log to backupStore, for a restore to a point in time. 0 is off. Needs release 1.2.
archiveIntervalSeconds: 0

scheduling:
  # As in a pod's spec.
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  # With replication, puts the nodes on different machines: required, preferred or none. It is added to `affinity`.
  antiAffinity: preferred
  # With replication, the log servers prefer different zones, unless a constraint here has the zone as its topologyKey.
  # Without a labelSelector a constraint selects this engine's pods; with replication, one for the zone selects only its
  # log servers. To spread different engines over zones, use affinity.
  topologySpreadConstraints: []
  # Without replication, tells Karpenter and the Cluster Autoscaler not to evict the pod in order to save a machine.
  keepSingleNodeInPlace: false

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

sleep:
  # The namespace of the region's waker. Without one, Flowplane lets unused clusters doze, but not sleep.
  wakerNamespace: ""
  # The pod requests this share of its size's memory and CPU, and keeps its limit. Less than 100 overcommits the
  # machines. Flowplane applies it only to clusters that sleep when unused.
  requestPercent: 100
  # Whether scheduling.keepSingleNodeInPlace applies. Flowplane turns it off only for clusters that sleep when unused.
  keepInPlace: true

# Adds a liveness probe, for platforms that require one. It restarts a node only after a day without a response.
lenientProbes: false

# As env, envFrom, volumes and volumeMounts in a pod's spec.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

outboundProxy:
  # An HTTP proxy for the TLS connections of webhooks, exports, sources and connectors. Releases before 1.7 ignore it.
  # Give http://HOST:PORT, or a Secret whose entry `key` is http://USER:PASSWORD@HOST:PORT.
  url: ""
  existingSecret: ""
  key: url
  # Domains, addresses and networks that are reached directly.
  exceptions: []
  # Exact names that the proxy looks up itself. Their addresses are not checked. For all others it gets an IP address.
  hosts: []
  # The proxy, for the network policy: a list of NetworkPolicyPeer. To close the direct way, disable networkPolicy.webhooks.
  peers: []
  # Its port there. 0 means that of `url`, or 3128 with a Secret.
  port: 0

caBundle:
  # A Secret or ConfigMap with extra CA certificates (PEM) to trust for the backup store.
  existingSecret: ""
  existingConfigMap: ""
  key: ca.crt

serviceAccount:
  # Added to the engine's ServiceAccount.
  annotations: {}

service:
  # Added to the Service `gateway`, whose type follows edge.kind.
  annotations: {}

storage:
  # StorageClass of the volumes. Empty uses the Kubernetes default. Prefer a class with encryption, reclaimPolicy Retain
  # (volumes survive a deleted namespace) and WaitForFirstConsumer (volumes are created where the pod runs).
  # With Retain, you delete the volumes of deleted and moved clusters yourself. Flowplane lists them as orphans.
  className: ""
  # The smallest volume that the StorageClass accepts, such as 4096 for Google's Hyperdisk. Smaller ones get this size.
  minimumMiB: 0
  # Number and total size of other claims in the namespace, such as the former engine's. They are added to the quota.
  retained:
    claims: 0
    mebibytes: 0

networkPolicy:
  # Deny all traffic that this chart does not allow. Requires a network plugin that enforces NetworkPolicy.
  enabled: true
  # Peers that may reach the client port: a list of NetworkPolicyPeer. Empty blocks all clients.
  clientsFrom: []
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
  webhooks:
    # From release 1.4.0 on, nodes with a view may reach public addresses, for webhooks, exports and sources.
    enabled: true
    # Their ports: HTTPS, OTLP over HTTP, Kafka (919x is Amazon MSK), and Zipkin. Releases before 1.6.0 get only 443.
    ports: [443, 4318, 9092, 9093, 9094, 9096, 9194, 9196, 9198, 9411]
    # Public networks that stay closed. List those of your API server, machines, pods and edge, if they have any.
    except: []
  tokenEndpoint:
    # Where auth.tokenUrl leads: a list of NetworkPolicyPeer. Empty means the public addresses that `webhooks` opens.
    peers: []
    # The port of those peers. 0 means the URL's port. Behind a Service, give the port of its pods.
    port: 0
  # Extra NetworkPolicy egress rules, for example for a service mesh's control plane or more store addresses.
  extraEgress: []
  # Peers that may reach the management port: a list of NetworkPolicyPeer. Leave it empty if you can: the port has no
  # authentication, and a caller can delete rollback data. If your network blocks Prometheus or an API server on another
  # node (pods/proxy), add exactly that address.
  managementFrom: []

edge:
  # How external clients connect: none, tlsRoute, ingress, loadBalancer or nodePort. The engine terminates TLS itself.
  kind: none
  tlsRoute:
    # A Gateway whose listeners are TLS, mode Passthrough. v1 needs Gateway API 1.5; before that, use v1alpha2.
    apiVersion: gateway.networking.k8s.io/v1
    gateway: ""
    gatewayNamespace: ""
    # Name of its listener.
    grpcListener: ""
  ingress:
    # Your controller's class and its TLS passthrough annotation, such as {haproxy.org/ssl-passthrough: "true"}.
    # README.md describes the fallback.
    className: ""
    annotations: {}
  loadBalancer:
    # May refer to values: {"external-dns.alpha.kubernetes.io/hostname": "{{ .Values.cluster.hostName }}"}.
    annotations: {}
    className: ""
    sourceRanges: []
    # Local keeps the client's address, which clientsFrom with ipBlock needs.
    trafficPolicy: Cluster
  nodePort:
    # 0 lets Kubernetes choose.
    grpc: 0

monitoring:
  serviceMonitor:
    # For the Prometheus operator. Add the Prometheus pods to networkPolicy.managementFrom, and read the warning there.
    enabled: false
    interval: 30s
    labels: {}

# RollingUpdate: Kubernetes replaces one pod at a time after a change. OnDelete: a change waits until a pod is deleted.
updateStrategy: RollingUpdate

namespace:
  # Also create the Namespace, with Pod Security "restricted". Only for `helm template | kubectl apply`, because
  # `helm install` needs the namespace to exist.
  create: false
  # Flowplane also adds these to the namespaces that it creates.
  annotations: {}
  labels: {}

# Text that identifies the cluster and its owner (the cluster manifest). It becomes the namespace's flowplane.dev/card.*
# annotations if the chart creates the namespace.
card: {}

# The label app.kubernetes.io/managed-by. Defaults to Helm. Flowplane only touches objects labelled "flowplane".
managedBy: ""
