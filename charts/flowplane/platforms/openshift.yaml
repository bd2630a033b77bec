# Values for Red Hat OpenShift with its default router. They have not been tried on that platform.
# Pass this file before your own values. docs/admin/kubernetes-platforms.md says what you must add.

# OpenShift assigns these ids from each namespace's range.
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}

ingress:
  enabled: true
  className: openshift-default
  # Without ingress.tlsSecret, the router uses its default certificate.
  externalTls: true
  annotations: {route.openshift.io/termination: edge}

networkPolicy:
  # The router.
  webFrom:
    - namespaceSelector:
        matchLabels: {policy-group.network.openshift.io/ingress: ""}
  kubernetesApi: {anyAddress: true, port: 6443}

region:
  values:
    podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
    scheduling: {keepSingleNodeInPlace: true}
    edge:
      kind: ingress
      ingress:
        className: openshift-default
        annotations: {route.openshift.io/termination: passthrough}
    networkPolicy:
      clientsFrom:
        - namespaceSelector:
            matchLabels: {policy-group.network.openshift.io/ingress: ""}
      # The API server runs in the machines' own network. This peer also admits all other pods in that network.
      managementFrom:
        - namespaceSelector:
            matchLabels: {policy-group.network.openshift.io/host-network: ""}
