{{- if include "flowplane.hasHeadroom" . }}
{{- $name := printf "%s-headroom" (include "flowplane.clusterWide" .) }}
{{- $metadata := include "flowplane.labelsAndAnnotations" (dict "root" . "component" "rights") }}
{{- $pod := include "flowplane.podMetadata" (dict "root" . "component" "headroom") | fromYaml }}
# What the waker needs for its placeholders. The admission policy below restricts the writes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- $metadata | nindent 2 }}
rules:
  # A volume tells its sleeper's zone. A patch has a placeholder's own volume deleted with its claim.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [list, watch, patch]
  # The waker follows the pods without a machine, and frees a slot for an engine that lacks one.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [podtemplates]
    resourceNames: [headroom]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [create, patch, delete]
{{- range list "ClusterRole" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ . }}Binding
metadata:
  name: {{ $name }}
  {{- if eq . "Role" }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
  {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ . }}
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: waker
    namespace: {{ $.Release.Namespace }}
{{- end }}
---
# The roles alone would let the waker run any pod beside Flowplane's Secrets, and have any volume deleted.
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
        operations: [CREATE, UPDATE, DELETE]
        resources: [statefulsets]
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [persistentvolumes]
  matchConditions:
    - name: is-waker
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:waker"
  variables:
    - name: isVolume
      expression: request.resource.resource == "persistentvolumes"
    - name: writesPod
      expression: '!variables.isVolume && request.operation != "DELETE"'
    - name: pod
      expression: dyn(object.spec.template.spec)
    - name: container
      expression: dyn(object.spec.template.spec.containers[0])
    - name: labels
      expression: {{ toJson $pod.labels | quote }}
    - name: annotations
      expression: {{ toJson ($pod.annotations | default dict) | quote }}
  validations:
    - expression: >-
        variables.isVolume || (request.operation == "DELETE" ? oldObject : object).metadata.name.startsWith("headroom-")
      message: The waker may only write the StatefulSets of placeholders.
    - expression: >-
        !variables.writesPod || object.spec.replicas <= 1 &&
        variables.pod.all(key, key in ["affinity", "automountServiceAccountToken", "containers", "dnsPolicy",
        "enableServiceLinks", "imagePullSecrets", "nodeSelector", "priorityClassName", "restartPolicy", "schedulerName",
        "securityContext", "serviceAccount", "serviceAccountName", "terminationGracePeriodSeconds", "tolerations"]) &&
        variables.pod.serviceAccountName == "edge" && !variables.pod.automountServiceAccountToken &&
        variables.pod.priorityClassName in ["{{ $name }}", "{{ $name }}-largest"] &&
        size(variables.pod.containers) == 1 &&
        variables.container.all(key, key in ["command", "image", "imagePullPolicy", "livenessProbe", "name",
        "readinessProbe", "resources", "securityContext", "terminationMessagePath", "terminationMessagePolicy"]) &&
        variables.container.image == {{ include "shared.image" (dict "root" . "image" .Values.edge.image) | quote }} &&
        variables.container.command == ["sleep", "2147483647"] &&
        variables.container.terminationMessagePath == "/dev/termination-log" &&
        !variables.container.securityContext.allowPrivilegeEscalation && variables.container.securityContext.runAsNonRoot &&
        ["livenessProbe", "readinessProbe"].all(probe, !(probe in variables.container) ||
        variables.container[probe].exec.command == ["sleep", "0"])
      message: A placeholder may only sleep, at a low priority, and without a token, a variable or a mounted volume.
    # Other labels could put the pod behind a Service, and other annotations could ask for a sidecar.
    - expression: >-
        !variables.writesPod ||
        variables.labels.all(key, object.spec.template.metadata.labels[key] == variables.labels[key]) &&
        object.spec.template.metadata.labels.all(key, key in variables.labels || key == "flowplane.dev/placeholder") &&
        object.spec.template.metadata.?annotations.orValue({}).all(key, key in variables.annotations &&
        object.spec.template.metadata.annotations[key] == variables.annotations[key])
      message: A placeholder must have the labels and annotations of the PodTemplate headroom.
    - expression: >-
        !variables.writesPod || size(object.spec.?volumeClaimTemplates.orValue([])) <= 1 &&
        object.spec.?volumeClaimTemplates.orValue([]).all(claim, claim.metadata.name == "slot" &&
        dyn(claim.spec).all(key, key in ["accessModes", "resources", "storageClassName", "volumeMode"]) &&
        !quantity(dyn(claim.spec).resources.requests.storage).isGreaterThan(quantity("{{ include "flowplane.headroomDiskMiB" . }}Mi")))
      message: A placeholder may only claim one new, small volume.
    - expression: >-
        !variables.isVolume ||
        oldObject.spec.?claimRef.?namespace.orValue("") == "{{ .Release.Namespace }}" &&
        oldObject.spec.claimRef.name.startsWith("slot-headroom-") &&
        oldObject.metadata.name.endsWith(oldObject.spec.claimRef.uid) &&
        object.spec.persistentVolumeReclaimPolicy == "Delete" && size(object.spec) == size(oldObject.spec) &&
        object.spec.all(key, key == "persistentVolumeReclaimPolicy" || object.spec[?key] == oldObject.spec[?key]) &&
        object.metadata.all(key, key == "managedFields" || object.metadata[?key] == oldObject.metadata[?key]) &&
        oldObject.metadata.all(key, key in object.metadata)
      message: The waker may change a volume only if it was created for a placeholder, and only to the reclaim policy Delete.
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
