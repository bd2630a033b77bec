# Values for a trial that needs nothing but Kubernetes. docs/start/kubernetes.md has the steps.
# Never use them in production: there is no failover, and everybody who reaches the console can read all mail.

trial:
  standalone: true
  postgres: {enabled: true}
  redis: {enabled: true}
  store: {enabled: true}

# container/load-images gives the two images these names.
image: {repository: localhost/flowplane}

# The three ports in this file are those that `kubectl port-forward` opens on your machine. The demo has others.
addresses: {public: "http://localhost:9080", api: "https://localhost:9443"}

region:
  slug: trial
  name: Trial
  domain: trial.flowplane.localhost
  edgePort: 26500
  engineImage: localhost/flowplane-engine
  values:
    # Small requests let three nodes fit on a machine with two cores.
    size: {cpuMillis: 50}

edge:
  enabled: true
  replicas: 1
  maxConnections: 3000
  memoryMiB: 128
  cpuMillis: 20
  service: {type: ClusterIP}

mail: {from: flowplane@trial.example}
signIn: {operatorMfa: false}
backupStore: {enabled: true, bucket: flowplane-backups}
web: {replicas: 1}
worker: {replicas: 1}
waker: {enabled: true, replicas: 1, memoryMiB: 128}

networkPolicy:
  kubernetesApi: {anyAddress: true}
