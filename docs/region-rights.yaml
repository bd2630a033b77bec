# The permissions that Flowplane needs in a Kubernetes region. There are no wildcards, and Flowplane cannot impersonate,
# grant permissions or exec into pods. The tests run with exactly this role. If the cluster is shared, also
# restrict where Flowplane can write: see docs/admin/kubernetes.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: flowplane-region}
rules:
  - apiGroups: [""]
    resources: [namespaces, configmaps, secrets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [serviceaccounts, services]
    verbs: [list, watch, create, patch, delete]
  # Policy objects are replaced (update), so that foreign additions are removed.
  - apiGroups: [""]
    resources: [resourcequotas, limitranges]
    verbs: [list, watch, create, patch, update, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch, create, patch, update, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, patch, update, delete]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  # A patch annotates a pod, which makes its kubelet pass on new token keys at once.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, patch, delete]
  # A deletion report names the volumes that outlast their claims. A self-test patches its own volume's reclaim policy.
  # You can omit "patch". A StorageClass with reclaimPolicy Retain then keeps that volume.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, patch]
  # A patch expands a volume.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, watch, patch, delete]
  # For the engine's management interface, which no network policy exposes.
  - apiGroups: [""]
    resources: [pods/proxy]
    verbs: [get, create]
  # For the logs on the operator site. The names keep other programs' logs closed; add more for larger sizes.
  # A pod in a further cell is named after its cell and its node, such as engine-cell2-3.
  - apiGroups: [""]
    resources: [pods/log]
    resourceNames:
      [engine-0, engine-1, engine-2, engine-3, engine-4, engine-5, engine-6, engine-7, engine-8,
       engine-cell2-3, engine-cell2-4, engine-cell2-5, engine-cell3-6, engine-cell3-7, engine-cell3-8,
       engine-cell4-9, engine-cell4-10, engine-cell4-11,
       engine-cell2-1, engine-cell3-2, engine-cell4-3, engine-cell5-4, engine-cell6-5, engine-cell7-6, engine-cell8-7]
    verbs: [get]
  # To report why a pod cannot be created.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  # Only former engines have these; they are deleted when the owner stops one.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, delete]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, delete]
  # Needed only if the region's values enable them: ingresses (edge "ingress"), tlsroutes of gateway.networking.k8s.io
  # (edge "tlsRoute"), servicemonitors of monitoring.coreos.com. Omit those that the region does not use.
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch, create, patch, delete]
