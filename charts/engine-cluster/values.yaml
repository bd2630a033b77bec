# One engine, alone in its namespace. Required: cluster, release.version, image.repository, tls, tokenKeys and
# networkPolicy.clientsFrom. The chart refuses values that stand neither here nor in without-effect.yaml.

global:
  # Replaces the registry in the name of the image.
  imageRegistry: ""
  # Added to image.pullSecrets.
  imagePullSecrets: []

cluster:
  # Identity, for ever: the label flowplane.dev/cluster, and the folder of its backups.
  id: ""
  # Name that clients call it by; the certificate must hold it. An edge that routes by SNI looks for it.
  hostName: ""
  # What an access token must carry in "aud". Clusters that trust the same keys must not share one.
  audience: ""

release:
  # Release of the engine, such as "1.0.0". A later release copies the data before it opens it, for a rollback.
  version: ""

image:
  # Without a tag, and without a default: README.md says how to build it.
  repository: ""
  # Empty: release.version.
  tag: ""
  # sha256:...; with it the tag is only for people.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets for pulling it.
  pullSecrets: []

size:
  # Each must be 1: several nodes or partitions are not available yet.
  brokers: 1
  partitions: 1
  replicationFactor: 1
  # The pod's memory, as request and limit. The node may use (memoryMiB - 64) / 2; log server and snapshots need the rest.
  memoryMiB: 640
  # What the data may take. The volume has 2 x diskMiB + 512, for rollback data and a reserve. Kubernetes does not let a
  # StatefulSet change it later.
  diskMiB: 1024
  # Thousandths of a core that the pod gets on a busy machine.
  cpuMillis: 200

resources:
  limits:
    # Such as 500m or 2, where a policy demands a limit. It slows the engine even while the machine is idle.
    cpu: ""

quota:
  # Room in the namespace beyond the engine's size: for an injected sidecar, or to enlarge the claim by hand.
  extraCpuMillis: 0
  extraMemoryMiB: 0
  extraDiskMiB: 0

# Pods to run; null: size.brokers. 0 suspends the cluster and keeps its volume.
replicas: null

# Which data the engine works on, as a string: "0" is the cluster's own, and every restore adds one.
dataEpoch: "0"
# The backup that a dataEpoch above 0 begins with: "FOLDER/NUMBER" in the bucket of backupStore.
restoreFrom: ""
# Set this once the engine has served. It then refuses an empty volume, instead of beginning anew or with that backup.
requireData: false
# Any text. A change restarts the pod as updateStrategy says, which the engine needs to read new keys of backupStore.
digest: ""

tls:
  # Secret with the chain and its key (PEM) under secretKeys, or the two of them here. A new pair needs no restart.
  existingSecret: ""
  secretKeys: {certificate: tls.crt, key: tls.key}
  certificate: ""
  key: ""

tokenKeys:
  # Public keys of access tokens: a JSON Web Key Set (RS256 or ES256), optionally with the accepted "issuers" beside the
  # "keys". A change works within minutes and needs no restart.
  jwks: ""
  # ConfigMap that holds it under `key`, in place of jwks.
  existingConfigMap: ""
  key: certs

backupStore:
  # An S3 store for the engine's backups.
  enabled: false
  endpoint: ""
  region: us-east-1
  bucket: ""
  # Folder in the bucket; empty: cluster.id. No two clusters may share one.
  basePath: ""
  pathStyle: true
  # Secret with the two keys under secretKeys, or the two of them here.
  existingSecret: ""
  secretKeys: {accessKey: access-key, secretKey: secret-key}
  accessKey: ""
  secretKey: ""
  network:
    # Where the store is: the engine may connect to these addresses and this port, and otherwise only to DNS.
    cidr: ""
    port: 443

scheduling:
  # As in a pod's spec.
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  affinity: {}
  # Without a labelSelector a constraint selects this engine. To spread different engines over zones, use affinity.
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

# As env, envFrom, volumes and volumeMounts in a pod's spec.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

caBundle:
  # A Secret or a ConfigMap with certificate authorities (PEM) to trust beside the system's, for the backup store.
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
  # StorageClass of the volumes; empty: the cluster's default. Take one that encrypts, whose volumes can be found again
  # (reclaimPolicy Retain outlives a deleted namespace), and that puts them beside the pod (WaitForFirstConsumer).
  className: ""
  # Number and total size of other claims in the namespace, such as the former engine's. They are added to the quota.
  retained:
    claims: 0
    mebibytes: 0

networkPolicy:
  # Refuse everything but what a policy of this chart allows. Needs a network that knows NetworkPolicy.
  enabled: true
  # Who may reach the clients' port: a list of NetworkPolicyPeer. Empty: nobody.
  clientsFrom: []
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
  # Further egress rules, as in a NetworkPolicy: a mesh's control plane, more addresses of the store.
  extraEgress: []
  # Who may reach the management port: a list of NetworkPolicyPeer. Leave it empty: that port asks nobody for a token,
  # and a caller can delete rollback data. Some networks count the API server on another node (pods/proxy) or a
  # Prometheus as such; then name exactly that address.
  managementFrom: []

edge:
  # How clients outside reach the engine, which ends TLS itself: none, tlsRoute, ingress, loadBalancer, nodePort.
  kind: none
  tlsRoute:
    # A Gateway whose listeners are TLS, mode Passthrough. v1 needs Gateway API 1.5; before that, use v1alpha2.
    apiVersion: gateway.networking.k8s.io/v1
    gateway: ""
    gatewayNamespace: ""
    # Name of its listener.
    grpcListener: ""
  ingress:
    # Name your controller's class, and the annotation that makes it pass TLS through, such as
    # {haproxy.org/ssl-passthrough: "true"}. README.md says what happens without them.
    className: ""
    annotations: {}
  loadBalancer:
    # May name the values: {"external-dns.alpha.kubernetes.io/hostname": "{{ .Values.cluster.hostName }}"}.
    annotations: {}
    className: ""
    sourceRanges: []
    # Local keeps the client's address, which clientsFrom with ipBlock needs.
    trafficPolicy: Cluster
  nodePort:
    # 0: the cluster chooses.
    grpc: 0

monitoring:
  serviceMonitor:
    # For the Prometheus operator; name its pods in networkPolicy.managementFrom, and read the warning there.
    enabled: false
    interval: 30s
    labels: {}

# RollingUpdate: Kubernetes replaces the pod after a change. OnDelete: a change waits until the pod is deleted.
updateStrategy: RollingUpdate

namespace:
  # Make the Namespace as well, with Pod Security "restricted". Not for `helm install`, which needs the namespace first:
  # for `helm template | kubectl apply`.
  create: false
  # Flowplane also puts these on the namespaces that it makes.
  annotations: {}
  labels: {}

# Who this is, in words; becomes annotations flowplane.dev/card.* of the namespace, if the chart makes it.
card: {}

# The label app.kubernetes.io/managed-by; empty: Helm. Flowplane touches only what says "flowplane".
managedBy: ""
