# What Flowplane may do in a region that is a Kubernetes cluster, and nothing else: no wildcards, nobody impersonated, no
# rights given to anybody, no shell in a pod, no log read. The tests run with exactly this. Where others have something in
# that cluster, confine what is written as well: docs/kubernetes.md says how.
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
  # What somebody added to a rule goes: it is replaced.
  - apiGroups: [""]
    resources: [resourcequotas, limitranges]
    verbs: [list, watch, create, patch, update, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch, create, patch, update, delete]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [list, watch, delete]
  # The engine's management interface; no network policy opens it to anybody.
  - apiGroups: [""]
    resources: [pods/proxy]
    verbs: [get, create]
  # Why a pod cannot be made.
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
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, delete]
  # Only where the region's values ask for one: ingresses (edge "ingress"), tlsroutes of gateway.networking.k8s.io (edge
  # "tlsRoute"), servicemonitors of monitoring.coreos.com. Leave out what it does not ask for.
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch, create, patch, delete]
