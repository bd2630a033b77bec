{{/* Labels for every object. The chart version is omitted, or each new chart would restart every engine. */}}
{{- define "engine-cluster.labels" -}}
app.kubernetes.io/name: engine-cluster
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
app.kubernetes.io/managed-by: {{ .root.Values.managedBy | default .root.Release.Service | quote }}
flowplane.dev/cluster: {{ .root.Values.cluster.id | quote }}
{{- end }}

{{/* Selector labels for the engine's pods. They are immutable. */}}
{{- define "engine-cluster.selector" -}}
app.kubernetes.io/name: engine-cluster
app.kubernetes.io/component: engine
flowplane.dev/cluster: {{ .Values.cluster.id | quote }}
{{- end }}

{{/* Labels and annotations of an object, including optional extra `labels` and `annotations`. */}}
{{- define "engine-cluster.metadata" -}}
{{ include "shared.labelsAndAnnotations" (set . "own" (include "engine-cluster.labels" .)) }}
{{- end }}

{{- define "engine-cluster.image" -}}
{{- $tag := .Values.image.tag | default .Values.release.version -}}
{{ include "shared.image" (dict "root" . "image" .Values.image.repository) }}:{{ $tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "engine-cluster.replicas" -}}
{{- if kindIs "invalid" .Values.replicas -}}{{ int .Values.size.brokers }}{{- else -}}{{ int .Values.replicas }}{{- end -}}
{{- end }}

{{- define "engine-cluster.volumeMebibytes" -}}
{{ max (add (mul 2 (int64 .Values.size.diskMiB)) 512) .Values.storage.minimumMiB }}
{{- end }}
