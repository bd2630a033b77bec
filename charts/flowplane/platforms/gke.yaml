# Values for Google Kubernetes Engine (GKE) with a global Gateway. They have not been tried on that platform.
# Pass this file before your own values. docs/admin/kubernetes-platforms.md says what you must add.

httpRoute:
  enabled: true
  gkeHealthCheck: true

# Google's proxies have public addresses, which the web process does not trust by default.
trustedProxies: [35.191.0.0/16, 130.211.0.0/22]

networkPolicy:
  # Google's proxies and health checks.
  webFrom:
    - ipBlock: {cidr: 35.191.0.0/16}
    - ipBlock: {cidr: 130.211.0.0/22}
  kubernetesApi: {anyAddress: true, port: 443}
  # A machine's DNS cache may answer at the address of the Service `kube-dns`.
  dnsAnyAddress: true

trial:
  # Hyperdisk refuses smaller volumes.
  postgres: {storageMiB: 4096}

region:
  values:
    storage: {minimumMiB: 4096}
    scheduling: {keepSingleNodeInPlace: true}
    # Autopilot starts a machine for a pod that it must not move, and a wake cannot wait for that.
    sleep: {keepInPlace: false}
    # Autopilot raises small requests, and the raised requests must fit into the namespace's quota.
    quota: {extraCpuMillis: 500, extraMemoryMiB: 256}
    networkPolicy:
      dnsAnyAddress: true
      # The API server reaches pods through these agents.
      managementFrom:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
          podSelector:
            matchLabels: {k8s-app: konnectivity-agent}
