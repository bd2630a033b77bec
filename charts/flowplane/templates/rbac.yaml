{{- if and .Values.rbac.create (include "flowplane.runsEngines" .) }}
{{- $root := . -}}
{{- $name := include "flowplane.clusterWide" . -}}
{{- $edge := ((.Values.region.values).edge).kind | default "none" -}}
{{- $metadata := include "flowplane.labelsAndAnnotations" (dict "root" . "component" "rights") -}}
# What worker and clock do for engines: what provisioning/backends/kubernetes asks for, verb by verb. A cluster's
# namespace is made for it, so this is a role for all namespaces; the policy below confines what is written.
# To apply is "patch", and "create" for what is not there yet; a rule that somebody added to is replaced, "update".
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-engines
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [namespaces, configmaps, secrets]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [""]
    resources: [serviceaccounts, services]
    verbs: [list, create, patch, delete]
  - apiGroups: [""]
    resources: [resourcequotas, limitranges]
    verbs: [list, create, patch, update, delete]
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [list, delete]
  # The engine's management interface, which no network policy opens: GET and POST.
  - apiGroups: [""]
    resources: [pods/proxy]
    verbs: [get, create]
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, create, patch, update, delete]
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
  {{- if eq $edge "ingress" }}
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, create, patch, delete]
  {{- else if eq $edge "tlsRoute" }}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [tlsroutes]
    verbs: [list, create, patch, delete]
  {{- end }}
  {{- if (((.Values.region.values).monitoring).serviceMonitor).enabled }}
  - apiGroups: [monitoring.coreos.com]
    resources: [servicemonitors]
    verbs: [list, create, patch, delete]
  {{- end }}
---
# What the watch does: it asks for metadata only, but Kubernetes has no right that is for metadata only.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-watch
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [namespaces, pods, persistentvolumeclaims, serviceaccounts, resourcequotas, limitranges, secrets, configmaps, services]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch]
  {{- if eq $edge "ingress" }}
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  {{- else if eq $edge "tlsRoute" }}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [tlsroutes]
    verbs: [list, watch]
  {{- end }}
  {{- if (((.Values.region.values).monitoring).serviceMonitor).enabled }}
  - apiGroups: [monitoring.coreos.com]
    resources: [servicemonitors]
    verbs: [list, watch]
  {{- end }}
{{- range $role, $accounts := dict "engines" (list "worker" "clock") "watch" (list "watch") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ $role }}
  {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ $role }}
subjects:
  {{- range $accounts }}
  - kind: ServiceAccount
    name: {{ . }}
    namespace: {{ $root.Release.Namespace }}
  {{- end }}
{{- end }}
---
# Rights on all namespaces would be rights on everything: whoever makes a pod beside a secret reads it. So nothing is
# written but where engines are, engines' namespaces stay restricted, and nobody's else are removed.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-confined
  {{- $metadata | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ["*"]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE, DELETE, CONNECT]
        resources: ["*/*"]
    # To ask what one may do is no change.
    excludeResourceRules:
      - apiGroups: [authentication.k8s.io, authorization.k8s.io]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: ["*"]
  matchConditions:
    - name: is-us
      expression: >-
        request.userInfo.username in ["system:serviceaccount:{{ .Release.Namespace }}:worker",
        "system:serviceaccount:{{ .Release.Namespace }}:clock", "system:serviceaccount:{{ .Release.Namespace }}:watch"]
  variables:
    - name: isNamespace
      expression: request.resource.group == "" && request.resource.resource == "namespaces"
    - name: place
      expression: >-
        !variables.isNamespace ? request.namespace :
        request.operation == "DELETE" ? request.name : object.metadata.name
    # What a namespace said before, and what it is to say.
    - name: before
      expression: >-
        variables.isNamespace && request.operation in ["UPDATE", "DELETE"] ? oldObject.metadata.?labels.orValue({}) : {}
    - name: after
      expression: >-
        variables.isNamespace && request.operation in ["CREATE", "UPDATE"] ? object.metadata.?labels.orValue({}) : {}
  validations:
    - expression: >-
        variables.place.startsWith("fp-") || variables.place == "flowplane-system" &&
        (variables.isNamespace && request.operation == "CREATE" ||
        request.resource.group == "" && request.resource.resource == "configmaps")
      message: Flowplane writes to the namespaces of engine clusters only, and ConfigMaps to flowplane-system.
    - expression: >-
        !variables.isNamespace || request.operation == "CREATE" ||
        variables.before[?"app.kubernetes.io/managed-by"].orValue("") == "flowplane"
      message: Flowplane changes and removes no namespace that does not say that it is managed by flowplane.
    - expression: >-
        !variables.isNamespace || request.operation == "DELETE" || variables.place == "flowplane-system" ||
        variables.after[?"pod-security.kubernetes.io/enforce"].orValue("") == "restricted"
      message: The namespace of an engine cluster enforces the Pod Security Standard "restricted".
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-confined
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}-confined
  validationActions: [Deny]
{{- end }}
