{{- if and .Values.rbac.create (include "flowplane.runsEngines" .) }}
{{- $root := . -}}
{{- $name := include "flowplane.clusterWide" . -}}
{{- $edge := ((.Values.region.values).edge).kind | default "none" -}}
{{- $metadata := include "flowplane.labelsAndAnnotations" (dict "root" . "component" "rights") -}}
# For the worker and clock processes: exactly the verbs that provisioning/backends/kubernetes uses. Engine namespaces
# are created on demand, so the role is cluster-wide, and the admission policy below restricts writes.
# Server-side apply needs "patch", plus "create" for new objects. Replacing a modified policy object needs "update".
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
  # A patch annotates a pod, which makes its kubelet pass on new token keys at once.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch, delete]
  # A deletion report names the volumes that outlast their claims. A self-test patches its own volume's reclaim policy.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, patch]
  # A patch expands a volume.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, patch, delete]
  {{- if include "flowplane.hasHeadroom" . }}
  # A new cluster's claims are created before its StatefulSet, to find out whether their disks fit.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [create]
  {{- end }}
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
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, create, patch, update, delete]
  # Only former engines have these; they are deleted when the owner stops one.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, delete]
  - apiGroups: [batch]
    resources: [jobs]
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
# For the clock process, which reads the end of an engine's log when an operator asks.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-logs
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods/log]
    # No admission policy applies to reading, so the names keep other programs' logs closed.
    {{- $pods := list }}
    {{- range until 99 }}{{ $pods = append $pods (printf "engine-%d" .) }}{{ end }}
    {{- /* The pods of further cells, which have 1, 3 or 5 nodes. A cluster has at most 32 cells and 99 nodes. */}}
    {{- range $nodes := list 1 3 5 }}
    {{- range untilStep $nodes (int (mul $nodes (min 32 (div 99 $nodes)))) 1 }}
    {{- $pods = append $pods (printf "engine-cell%d-%d" (add1 (div . $nodes)) .) }}
    {{- end }}
    {{- end }}
    resourceNames: {{ uniq $pods | toJson }}
    verbs: [get]
---
# For the watch process. It requests only metadata, but Kubernetes has no metadata-only permission.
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
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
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
{{- range $role, $accounts := dict "engines" (list "worker" "clock") "logs" (list "clock") "watch" (list "watch") }}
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
# Cluster-wide write access would grant everything, because a pod can read any Secret in its namespace. This policy
# limits writes to engine namespaces, keeps them restricted, and protects other namespaces from deletion.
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
    # Access reviews change nothing.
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
    - name: isVolume
      expression: request.resource.group == "" && request.resource.resource == "persistentvolumes"
    - name: place
      expression: >-
        !variables.isNamespace ? request.namespace :
        request.operation == "DELETE" ? request.name : object.metadata.name
    # The namespace's labels before and after the request.
    - name: before
      expression: >-
        variables.isNamespace && request.operation in ["UPDATE", "DELETE"] ? oldObject.metadata.?labels.orValue({}) : {}
    - name: after
      expression: >-
        variables.isNamespace && request.operation in ["CREATE", "UPDATE"] ? object.metadata.?labels.orValue({}) : {}
  validations:
    - expression: >-
        variables.isVolume || variables.place.startsWith("fp-") || variables.place == "flowplane-system" &&
        (variables.isNamespace && request.operation == "CREATE" ||
        request.resource.group == "" && request.resource.resource == "configmaps")
      message: Flowplane writes to the namespaces of engine clusters only, and ConfigMaps to flowplane-system.
    - expression: >-
        !variables.isNamespace || request.operation == "CREATE" ||
        variables.before[?"app.kubernetes.io/managed-by"].orValue("") == "flowplane"
      message: Flowplane may only change or delete namespaces labelled as managed by flowplane.
    - expression: >-
        !variables.isNamespace || request.operation == "DELETE" || variables.place == "flowplane-system" ||
        variables.after[?"pod-security.kubernetes.io/enforce"].orValue("") == "restricted"
      message: The namespace of an engine cluster must enforce the Pod Security Standard "restricted".
    # Only a self-test's id is a UUID of version 8, so the teams' retained volumes stay out of Flowplane's reach.
    - expression: >-
        !variables.isVolume || request.operation == "UPDATE" &&
        oldObject.spec.?claimRef.?namespace.orValue("").matches("^fp-[0-9a-f]{8}-[0-9a-f]{4}-8") &&
        oldObject.metadata.name.endsWith(oldObject.spec.claimRef.uid) &&
        object.spec.persistentVolumeReclaimPolicy == "Delete" && size(object.spec) == size(oldObject.spec) &&
        object.spec.all(key, key == "persistentVolumeReclaimPolicy" || object.spec[?key] == oldObject.spec[?key]) &&
        object.metadata.all(key, key == "managedFields" || object.metadata[?key] == oldObject.metadata[?key]) &&
        oldObject.metadata.all(key, key in object.metadata)
      message: Flowplane may change a volume only if a self-test has created it, and only to the reclaim policy Delete.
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
