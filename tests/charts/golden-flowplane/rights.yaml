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
  verbs:
  - list
  - delete
- apiGroups:
  - ''
  resources:
  - persistentvolumes
  verbs:
  - get
  - list
- apiGroups:
  - ''
  resources:
  - persistentvolumeclaims
  verbs:
  - list
  - patch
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
  name: flowplane-flowplane-logs
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
rules:
- apiGroups:
  - ''
  resources:
  - pods/log
  resourceNames:
  - engine-0
  - engine-1
  - engine-2
  - engine-3
  - engine-4
  - engine-5
  - engine-6
  - engine-7
  - engine-8
  - engine-9
  - engine-10
  - engine-11
  - engine-12
  - engine-13
  - engine-14
  - engine-15
  - engine-16
  - engine-17
  - engine-18
  - engine-19
  - engine-20
  - engine-21
  - engine-22
  - engine-23
  - engine-24
  - engine-25
  - engine-26
  - engine-27
  - engine-28
  - engine-29
  - engine-30
  - engine-31
  - engine-32
  - engine-33
  - engine-34
  - engine-35
  - engine-36
  - engine-37
  - engine-38
  - engine-39
  - engine-40
  - engine-41
  - engine-42
  - engine-43
  - engine-44
  - engine-45
  - engine-46
  - engine-47
  - engine-48
  - engine-49
  - engine-50
  - engine-51
  - engine-52
  - engine-53
  - engine-54
  - engine-55
  - engine-56
  - engine-57
  - engine-58
  - engine-59
  - engine-60
  - engine-61
  - engine-62
  - engine-63
  - engine-64
  - engine-65
  - engine-66
  - engine-67
  - engine-68
  - engine-69
  - engine-70
  - engine-71
  - engine-72
  - engine-73
  - engine-74
  - engine-75
  - engine-76
  - engine-77
  - engine-78
  - engine-79
  - engine-80
  - engine-81
  - engine-82
  - engine-83
  - engine-84
  - engine-85
  - engine-86
  - engine-87
  - engine-88
  - engine-89
  - engine-90
  - engine-91
  - engine-92
  - engine-93
  - engine-94
  - engine-95
  - engine-96
  - engine-97
  - engine-98
  verbs:
  - get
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
  name: flowplane-flowplane-logs
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: rights
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: flowplane-flowplane-logs
subjects:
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
