apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: flowplane-flowplane-engines
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
rules:
- apiGroups:
  - ''
  resources:
  - namespaces
  - configmaps
  - secrets
  verbs:
  - get
  - list
  - create
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - serviceaccounts
  - services
  verbs:
  - list
  - create
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - resourcequotas
  - limitranges
  verbs:
  - list
  - create
  - patch
  - update
  - delete
- apiGroups:
  - ''
  resources:
  - pods
  - persistentvolumeclaims
  verbs:
  - list
  - delete
- apiGroups:
  - ''
  resources:
  - pods/proxy
  verbs:
  - get
  - create
- apiGroups:
  - ''
  resources:
  - events
  verbs:
  - list
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
  - list
  - create
  - patch
  - delete
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - list
  - create
  - patch
  - update
  - delete
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
  - create
  - patch
  - update
  - delete
- apiGroups:
  - apps
  resources:
  - deployments
  verbs:
  - list
  - delete
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - list
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: flowplane-flowplane-watch
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
rules:
- apiGroups:
  - ''
  resources:
  - namespaces
  - pods
  - persistentvolumeclaims
  - serviceaccounts
  - resourcequotas
  - limitranges
  - secrets
  - configmaps
  - services
  verbs:
  - list
  - watch
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - list
  - watch
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: flowplane-flowplane-engines
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: flowplane-flowplane-engines
subjects:
- kind: ServiceAccount
  name: worker
  namespace: flowplane
- kind: ServiceAccount
  name: clock
  namespace: flowplane
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: flowplane-flowplane-watch
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: flowplane-flowplane-watch
subjects:
- kind: ServiceAccount
  name: watch
  namespace: flowplane
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: flowplane-flowplane-confined
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - '*'
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      - DELETE
      - CONNECT
      resources:
      - '*/*'
    excludeResourceRules:
    - apiGroups:
      - authentication.k8s.io
      - authorization.k8s.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      resources:
      - '*'
  matchConditions:
  - name: is-us
    expression: request.userInfo.username in ["system:serviceaccount:flowplane:worker", "system:serviceaccount:flowplane:clock",
      "system:serviceaccount:flowplane:watch"]
  variables:
  - name: isNamespace
    expression: request.resource.group == "" && request.resource.resource == "namespaces"
  - name: place
    expression: '!variables.isNamespace ? request.namespace : request.operation == "DELETE" ? request.name : object.metadata.name'
  - name: before
    expression: 'variables.isNamespace && request.operation in ["UPDATE", "DELETE"] ? oldObject.metadata.?labels.orValue({})
      : {}'
  - name: after
    expression: 'variables.isNamespace && request.operation in ["CREATE", "UPDATE"] ? object.metadata.?labels.orValue({})
      : {}'
  validations:
  - expression: variables.place.startsWith("fp-") || variables.place == "flowplane-system" && (variables.isNamespace && request.operation
      == "CREATE" || request.resource.group == "" && request.resource.resource == "configmaps")
    message: Flowplane writes to the namespaces of engine clusters only, and ConfigMaps to flowplane-system.
  - expression: '!variables.isNamespace || request.operation == "CREATE" || variables.before[?"app.kubernetes.io/managed-by"].orValue("")
      == "flowplane"'
    message: Flowplane may only change or delete namespaces labelled as managed by flowplane.
  - expression: '!variables.isNamespace || request.operation == "DELETE" || variables.place == "flowplane-system" || variables.after[?"pod-security.kubernetes.io/enforce"].orValue("")
      == "restricted"'
    message: The namespace of an engine cluster must enforce the Pod Security Standard "restricted".
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: flowplane-flowplane-confined
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
spec:
  policyName: flowplane-flowplane-confined
  validationActions:
  - Deny
