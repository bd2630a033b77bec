{{/* Labels for every object. The chart version is omitted, or each new chart would restart every process. */}}
{{- define "flowplane.labels" -}}
{{ include "flowplane.selector" . }}
app.kubernetes.io/managed-by: {{ .root.Release.Service | quote }}
{{- end }}

{{/* Selector labels for pods. They are immutable. */}}
{{- define "flowplane.selector" -}}
app.kubernetes.io/name: flowplane
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* Selects all pods of this release. */}}
{{- define "flowplane.allPods" -}}
matchLabels:
  app.kubernetes.io/name: flowplane
  app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects this release's pods of the given `components`. */}}
{{- define "flowplane.componentPods" -}}
{{ include "flowplane.allPods" .root }}
matchExpressions:
  - key: app.kubernetes.io/component
    operator: In
    values: {{ .components | toJson }}
{{- end }}

{{/* A NetworkPolicyPeer for the pods of one `component`, as JSON. It works from any namespace. */}}
{{- define "flowplane.peer" -}}
{{- $namespace := dict "matchLabels" (dict "kubernetes.io/metadata.name" .root.Release.Namespace) -}}
{{ toJson (dict "namespaceSelector" $namespace "podSelector" (dict "matchLabels" (include "flowplane.selector" . | fromYaml))) }}
{{- end }}

{{/* A NetworkPolicyPeer for all engines in this Kubernetes cluster, as JSON. */}}
{{- define "flowplane.enginePeer" -}}
{{- $namespaces := dict "matchLabels" (dict "app.kubernetes.io/managed-by" "flowplane") -}}
{{ toJson (dict "namespaceSelector" $namespaces "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "engine-cluster"))) }}
{{- end }}

{{- define "flowplane.metadata" -}}
name: {{ .name | default .component }}
namespace: {{ .root.Release.Namespace }}
{{ include "flowplane.labelsAndAnnotations" . }}
{{- end }}

{{- define "flowplane.labelsAndAnnotations" -}}
{{ include "shared.labelsAndAnnotations" (set (pick . "root" "labels" "annotations") "own" (include "flowplane.labels" .)) }}
{{- end }}

{{- define "flowplane.podMetadata" -}}
{{- $values := .root.Values -}}
{{- $process := get $values .component | default dict -}}
{{- $labels := merge (dict) ($process.podLabels | default dict) ($values.podLabels | default dict) -}}
{{- $annotations := merge (dict) ($process.podAnnotations | default dict) ($values.podAnnotations | default dict) -}}
{{- if has .component (list "worker" "clock" "watch") -}}
{{- /* These processes read the region's values once, so a change has to restart them. */ -}}
{{- $_ := set $annotations "checksum/region-values" (include "flowplane.regionValues" .root | sha256sum) -}}
{{- end -}}
{{- if has .component (list "web" "worker" "clock" "watch") -}}
{{- /* The cluster autoscaler otherwise keeps every machine that has a pod with an emptyDir on its disk. */ -}}
{{- $annotations = merge $annotations (dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "tmp") -}}
{{- end -}}
{{- with .configuration }}{{ $_ := set $annotations "checksum/configuration" (sha256sum .) }}{{ end -}}
{{ include "shared.labelsAndAnnotations" (dict "root" .root "own" (include "flowplane.selector" .) "labels" $labels "annotations" $annotations) }}
{{- end }}

{{/* Name prefix for cluster-scoped objects. It includes the namespace so that installations do not collide. */}}
{{- define "flowplane.clusterWide" -}}
flowplane-{{ .Release.Namespace }}
{{- end }}

{{/* The image that supplies the backup's pg_dump and pg_restore; empty if Flowplane's own does. */}}
{{- define "flowplane.postgresImage" -}}
{{- $trial := ternary .Values.trial.postgres.image "" .Values.trial.postgres.enabled -}}
{{- range concat (.Values.extraEnv | default list) ((.Values.backup).extraEnv | default list) -}}
{{- if eq .name "FLOWPLANE_POSTGRES_BIN" }}{{ $trial = "" }}{{ end -}}
{{- end -}}
{{- with (.Values.backup).postgresImage | default $trial -}}
{{ include "shared.image" (dict "root" $ "image" .) }}
{{- end -}}
{{- end }}

{{- define "flowplane.image" -}}
{{ include "shared.image" (dict "root" . "image" .Values.image.repository) }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* Whether the Kubernetes cluster that Flowplane runs in is also a region. */}}
{{- define "flowplane.runsEngines" -}}
{{ if not .Values.region.kubeconfigSecret }}yes{{ end }}
{{- end }}

{{/* How many clients one pod of the edge takes. */}}
{{- define "flowplane.edgeConnections" -}}
{{- $fitting := ternary (div (mul (int .memoryMiB) 1000) 32) 4000 (empty ((.resources).limits).memory) -}}
{{ int (.maxConnections | default $fitting) }}
{{- end }}

{{/* Whether clusters can sleep. The waker needs this chart's edge, and the rights that this chart gives it. */}}
{{- define "flowplane.hasWaker" -}}
{{ if and (.Values.waker).enabled (.Values.edge).enabled .Values.rbac.create (include "flowplane.runsEngines" .) }}yes{{ end }}
{{- end }}

{{/* Whether the waker keeps room for wakes. */}}
{{- define "flowplane.hasHeadroom" -}}
{{ if and (include "flowplane.hasWaker" .) (.Values.waker).headroomPercent }}yes{{ end }}
{{- end }}

{{/* A placeholder's disk is as large as the smallest engine's, which the StorageClass is known to accept. */}}
{{- define "flowplane.headroomDiskMiB" -}}
{{ max 2560 (int ((.Values.region.values).storage).minimumMiB) }}
{{- end }}

{{/* A process's `resources`, with its cpuMillis and memoryMiB as defaults. */}}
{{- define "flowplane.resources" -}}
{{- /* A limit below the request would be refused. */ -}}
{{- $memory := include "shared.mebibytes" .memoryMiB -}}
{{- with ((.resources).requests).memory -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- if gt (mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1e12)) (mulf $.memoryMiB 1048576) }}{{ $memory = . }}{{ end -}}
{{- end -}}
{{- $limits := merge (dict) ((.resources).limits | default dict) (dict "memory" $memory) -}}
{{- $requests := merge (dict) ((.resources).requests | default dict) (dict "memory" $limits.memory "cpu" (include "shared.cores" (.cpuMillis | default 20))) -}}
resources:
  {{- range $kind, $amounts := dict "requests" $requests "limits" $limits }}
  {{ $kind }}:
    {{- range $name, $amount := $amounts }}
    {{- if $amount }}
    {{ $name }}: {{ $amount | quote }}
    {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "flowplane.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* Fields common to all pods. `user` is for an image that needs a specific user id. */}}
{{- define "flowplane.podCommon" -}}
serviceAccountName: {{ .account }}
automountServiceAccountToken: {{ .token | default false }}
# A namespace's Services would be in the environment, and FLOWPLANE_... names that we do not know stop a start.
enableServiceLinks: false
{{- include "shared.pullSecrets" .root }}
{{ include "shared.podSecurityContext" . }}
{{- $scheduling := deepCopy (.scheduling | default .root.Values.scheduling) }}
{{- if include "flowplane.usesMailbox" . }}
{{- $scheduling = merge $scheduling (include "flowplane.besideMailbox" . | fromYaml) }}
{{- else if has .component (list "web" "worker" "clock" "watch" "edge" "waker") }}
{{- $scheduling = merge $scheduling (include "flowplane.spread" . | fromYaml) }}
{{- end }}
{{- include "shared.scheduling" (dict "scheduling" $scheduling "selector" (include "flowplane.selector" .)) }}
{{- end }}

{{/*
Pods of one process prefer different nodes and zones. Zones use affinity instead of a second constraint, because the
scheduler would ignore both constraints on nodes without a zone label.
*/}}
{{- define "flowplane.spread" -}}
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels:
              {{- include "flowplane.selector" . | nindent 14 }}
{{- end }}
