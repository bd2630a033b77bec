{{- if include "flowplane.hasWaker" . }}
{{- $name := printf "%s-waker" (include "flowplane.clusterWide" .) }}
{{- $metadata := include "flowplane.labelsAndAnnotations" (dict "root" . "component" "rights") }}
# The waker reads no Secret and reaches no engine. Its rights for placeholders are in headroom-rbac.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [engine]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: waker
    namespace: {{ .Release.Namespace }}
---
# The ClusterRole alone would let it stop every engine.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [apps]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [statefulsets/scale]
  matchConditions:
    - name: is-waker
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:waker"
  validations:
    - expression: >-
        request.namespace.startsWith("fp-") && oldObject.spec.?replicas.orValue(0) <= 1 &&
        object.spec.?replicas.orValue(0) == 1
      message: The waker may only start an engine's single pod.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
