# Values for Azure Kubernetes Service (AKS), including AKS Automatic. They have not been tried on that platform.
# Pass this file before your own values. docs/admin/kubernetes-platforms.md says what you must add.

# Deployment Safeguards ask for a liveness probe and a readiness probe in every container.
lenientProbes: true

networkPolicy:
  kubernetesApi: {anyAddress: true, port: 443}
  # LocalDNS runs on each machine, and Cilium does not match a machine's addresses with an ipBlock.
  dnsAnyAddress: true

region:
  values:
    lenientProbes: true
    scheduling: {keepSingleNodeInPlace: true}
    networkPolicy:
      dnsAnyAddress: true
      # The API server reaches pods through these agents.
      managementFrom:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
          podSelector:
            matchLabels: {app: konnectivity-agent}
