{{/*
Chart 0.1.0 ran the former engine, whose data this engine cannot read. Helm deletes objects that a chart no longer renders,
so an upgrade would replace that engine with an empty one. `lookup` finds nothing under `helm template`.
*/}}
{{- define "engine-cluster.protectFormerEngine" -}}
{{- $help := "See \"Coming from chart 0.1.0\" in the chart's README.md." -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "broker" -}}
{{- fail (printf "The StatefulSet broker in %s is the former engine, and this chart would replace it with an empty one. Nothing was changed. %s" .Release.Namespace $help) -}}
{{- end -}}
{{- range $name, $version := dict "release.version" .Values.release.version "image.tag" .Values.image.tag -}}
{{- if hasPrefix "8." $version -}}
{{- fail (printf "%s: %s is a release of the former engine, which this chart does not run. %s" $name $version $help) -}}
{{- end -}}
{{- end -}}
{{- if regexMatch "(^|/)camunda/zeebe$" .Values.image.repository -}}
{{- fail (printf "image.repository: %s is the former engine's image, which this chart does not run. %s" .Values.image.repository $help) -}}
{{- end -}}
{{- if and (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "data-broker-0") (not (dig "retained" "claims" 0 .Values.storage)) -}}
{{- fail (printf "storage.retained: count the former engine's claims data-broker-N here, or the quota has no room for the new volume. %s" $help) -}}
{{- end -}}
{{- end }}

{{/* The values of without-effect.yaml that are set, separated by commas. */}}
{{- define "engine-cluster.valuesWithoutEffect" -}}
{{- $found := list -}}
{{- range $path := .Files.Get "without-effect.yaml" | fromYamlArray -}}
{{- $names := splitList "." $path -}}
{{- $group := $.Values -}}
{{- range initial $names }}{{ $group = get $group . | default dict }}{{ end -}}
{{- if hasKey $group (last $names) }}{{ $found = append $found $path }}{{ end -}}
{{- end -}}
{{ join ", " $found }}
{{- end }}
