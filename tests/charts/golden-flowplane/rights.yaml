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
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - persistentvolumes
  verbs:
  - get
  - list
  - patch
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
  - engine-cell2-1
  - engine-cell3-2
  - engine-cell4-3
  - engine-cell5-4
  - engine-cell6-5
  - engine-cell7-6
  - engine-cell8-7
  - engine-cell9-8
  - engine-cell10-9
  - engine-cell11-10
  - engine-cell12-11
  - engine-cell13-12
  - engine-cell14-13
  - engine-cell15-14
  - engine-cell16-15
  - engine-cell17-16
  - engine-cell18-17
  - engine-cell19-18
  - engine-cell20-19
  - engine-cell21-20
  - engine-cell22-21
  - engine-cell23-22
  - engine-cell24-23
  - engine-cell25-24
  - engine-cell26-25
  - engine-cell27-26
  - engine-cell28-27
  - engine-cell29-28
  - engine-cell30-29
  - engine-cell31-30
  - engine-cell32-31
  - engine-cell2-3
  - engine-cell2-4
  - engine-cell2-5
  - engine-cell3-6
  - engine-cell3-7
  - engine-cell3-8
  - engine-cell4-9
  - engine-cell4-10
  - engine-cell4-11
  - engine-cell5-12
  - engine-cell5-13
  - engine-cell5-14
  - engine-cell6-15
  - engine-cell6-16
  - engine-cell6-17
  - engine-cell7-18
  - engine-cell7-19
  - engine-cell7-20
  - engine-cell8-21
  - engine-cell8-22
  - engine-cell8-23
  - engine-cell9-24
  - engine-cell9-25
  - engine-cell9-26
  - engine-cell10-27
  - engine-cell10-28
  - engine-cell10-29
  - engine-cell11-30
  - engine-cell11-31
  - engine-cell11-32
  - engine-cell12-33
  - engine-cell12-34
  - engine-cell12-35
  - engine-cell13-36
  - engine-cell13-37
  - engine-cell13-38
  - engine-cell14-39
  - engine-cell14-40
  - engine-cell14-41
  - engine-cell15-42
  - engine-cell15-43
  - engine-cell15-44
  - engine-cell16-45
  - engine-cell16-46
  - engine-cell16-47
  - engine-cell17-48
  - engine-cell17-49
  - engine-cell17-50
  - engine-cell18-51
  - engine-cell18-52
  - engine-cell18-53
  - engine-cell19-54
  - engine-cell19-55
  - engine-cell19-56
  - engine-cell20-57
  - engine-cell20-58
  - engine-cell20-59
  - engine-cell21-60
  - engine-cell21-61
  - engine-cell21-62
  - engine-cell22-63
  - engine-cell22-64
  - engine-cell22-65
  - engine-cell23-66
  - engine-cell23-67
  - engine-cell23-68
  - engine-cell24-69
  - engine-cell24-70
  - engine-cell24-71
  - engine-cell25-72
  - engine-cell25-73
  - engine-cell25-74
  - engine-cell26-75
  - engine-cell26-76
  - engine-cell26-77
  - engine-cell27-78
  - engine-cell27-79
  - engine-cell27-80
  - engine-cell28-81
  - engine-cell28-82
  - engine-cell28-83
  - engine-cell29-84
  - engine-cell29-85
  - engine-cell29-86
  - engine-cell30-87
  - engine-cell30-88
  - engine-cell30-89
  - engine-cell31-90
  - engine-cell31-91
  - engine-cell31-92
  - engine-cell32-93
  - engine-cell32-94
  - engine-cell32-95
  - engine-cell2-6
  - engine-cell2-7
  - engine-cell2-8
  - engine-cell2-9
  - engine-cell3-10
  - engine-cell3-11
  - engine-cell3-12
  - engine-cell3-13
  - engine-cell3-14
  - engine-cell4-15
  - engine-cell4-16
  - engine-cell4-17
  - engine-cell4-18
  - engine-cell4-19
  - engine-cell5-20
  - engine-cell5-21
  - engine-cell5-22
  - engine-cell5-23
  - engine-cell5-24
  - engine-cell6-25
  - engine-cell6-26
  - engine-cell6-27
  - engine-cell6-28
  - engine-cell6-29
  - engine-cell7-30
  - engine-cell7-31
  - engine-cell7-32
  - engine-cell7-33
  - engine-cell7-34
  - engine-cell8-35
  - engine-cell8-36
  - engine-cell8-37
  - engine-cell8-38
  - engine-cell8-39
  - engine-cell9-40
  - engine-cell9-41
  - engine-cell9-42
  - engine-cell9-43
  - engine-cell9-44
  - engine-cell10-45
  - engine-cell10-46
  - engine-cell10-47
  - engine-cell10-48
  - engine-cell10-49
  - engine-cell11-50
  - engine-cell11-51
  - engine-cell11-52
  - engine-cell11-53
  - engine-cell11-54
  - engine-cell12-55
  - engine-cell12-56
  - engine-cell12-57
  - engine-cell12-58
  - engine-cell12-59
  - engine-cell13-60
  - engine-cell13-61
  - engine-cell13-62
  - engine-cell13-63
  - engine-cell13-64
  - engine-cell14-65
  - engine-cell14-66
  - engine-cell14-67
  - engine-cell14-68
  - engine-cell14-69
  - engine-cell15-70
  - engine-cell15-71
  - engine-cell15-72
  - engine-cell15-73
  - engine-cell15-74
  - engine-cell16-75
  - engine-cell16-76
  - engine-cell16-77
  - engine-cell16-78
  - engine-cell16-79
  - engine-cell17-80
  - engine-cell17-81
  - engine-cell17-82
  - engine-cell17-83
  - engine-cell17-84
  - engine-cell18-85
  - engine-cell18-86
  - engine-cell18-87
  - engine-cell18-88
  - engine-cell18-89
  - engine-cell19-90
  - engine-cell19-91
  - engine-cell19-92
  - engine-cell19-93
  - engine-cell19-94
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
  - name: isVolume
    expression: request.resource.group == "" && request.resource.resource == "persistentvolumes"
  - name: place
    expression: '!variables.isNamespace ? request.namespace : request.operation == "DELETE" ? request.name : object.metadata.name'
  - name: before
    expression: 'variables.isNamespace && request.operation in ["UPDATE", "DELETE"] ? oldObject.metadata.?labels.orValue({})
      : {}'
  - name: after
    expression: 'variables.isNamespace && request.operation in ["CREATE", "UPDATE"] ? object.metadata.?labels.orValue({})
      : {}'
  validations:
  - expression: variables.isVolume || variables.place.startsWith("fp-") || variables.place == "flowplane-system" && (variables.isNamespace
      && request.operation == "CREATE" || request.resource.group == "" && request.resource.resource == "configmaps")
    message: Flowplane writes to the namespaces of engine clusters only, and ConfigMaps to flowplane-system.
  - expression: '!variables.isNamespace || request.operation == "CREATE" || variables.before[?"app.kubernetes.io/managed-by"].orValue("")
      == "flowplane"'
    message: Flowplane may only change or delete namespaces labelled as managed by flowplane.
  - expression: '!variables.isNamespace || request.operation == "DELETE" || variables.place == "flowplane-system" || variables.after[?"pod-security.kubernetes.io/enforce"].orValue("")
      == "restricted"'
    message: The namespace of an engine cluster must enforce the Pod Security Standard "restricted".
  - expression: '!variables.isVolume || request.operation == "UPDATE" && oldObject.spec.?claimRef.?namespace.orValue("").matches("^fp-[0-9a-f]{8}-[0-9a-f]{4}-8")
      && oldObject.metadata.name.endsWith(oldObject.spec.claimRef.uid) && object.spec.persistentVolumeReclaimPolicy == "Delete"
      && size(object.spec) == size(oldObject.spec) && object.spec.all(key, key == "persistentVolumeReclaimPolicy" || object.spec[?key]
      == oldObject.spec[?key]) && object.metadata.all(key, key == "managedFields" || object.metadata[?key] == oldObject.metadata[?key])
      && oldObject.metadata.all(key, key in object.metadata)'
    message: Flowplane may change a volume only if a self-test has created it, and only to the reclaim policy Delete.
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
