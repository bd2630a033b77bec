{{/* Labels of every object. No chart version among them: a new chart would then restart every engine. */}}
{{- define "engine-cluster.labels" -}}
app.kubernetes.io/name: engine-cluster
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
app.kubernetes.io/managed-by: {{ .root.Values.managedBy | default .root.Release.Service | quote }}
flowplane.dev/cluster: {{ .root.Values.cluster.id | quote }}
{{- end }}

{{/* Labels that select the engine's pod; they can never change. */}}
{{- define "engine-cluster.selector" -}}
app.kubernetes.io/name: engine-cluster
app.kubernetes.io/component: engine
flowplane.dev/cluster: {{ .Values.cluster.id | quote }}
{{- end }}

{{/* A quantity as the API server writes it back (1Gi, not 1024Mi), so that it does not read as drift. */}}
{{- define "engine-cluster.mebibytes" -}}
{{- $size := int64 . -}}
{{- if eq $size 0 -}}0
{{- else if eq (mod $size 1048576) 0 -}}{{ div $size 1048576 }}Ti
{{- else if eq (mod $size 1024) 0 -}}{{ div $size 1024 }}Gi
{{- else -}}{{ $size }}Mi
{{- end -}}
{{- end }}

{{/* The same for thousandths of a core: 1, not 1000m. */}}
{{- define "engine-cluster.cores" -}}
{{- $share := int64 . -}}
{{- if eq (mod $share 1000) 0 -}}{{ div $share 1000 }}{{- else -}}{{ $share }}m{{- end -}}
{{- end }}

{{- define "engine-cluster.image" -}}
{{- $tag := .Values.image.tag | default .Values.release.version -}}
{{ .Values.image.repository }}:{{ $tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "engine-cluster.replicas" -}}
{{- if kindIs "invalid" .Values.replicas -}}{{ int .Values.size.brokers }}{{- else -}}{{ int .Values.replicas }}{{- end -}}
{{- end }}

{{- define "engine-cluster.volumeMebibytes" -}}
{{ add (mul 2 (int64 .Values.size.diskMiB)) 512 }}
{{- end }}
