{{/* The first region's values for the engine's chart. As a subchart would, it inherits the global ones. */}}
{{- define "flowplane.regionValues" -}}
{{- $values := deepCopy (.Values.region.values | default dict) -}}
{{- range $name, $value := pick (.Values.global | default dict) "imageRegistry" "imagePullSecrets" -}}
{{- $own := $values.global | default dict -}}
{{- if and $value (not (hasKey $own $name)) }}{{ $_ := set $values "global" (set $own $name $value) }}{{ end -}}
{{- end -}}
{{ toYaml $values }}
{{- end }}

{{/* Refuses now what the engine's chart would refuse when a customer creates a cluster. */}}
{{- define "flowplane.validateRegion" -}}
{{- $values := deepCopy (.Values.region.values | default dict) -}}
{{- range $path, $allowed := .Files.Get "set-by-flowplane.yaml" | fromYaml -}}
{{- $names := splitList "." $path -}}
{{- $group := $values -}}
{{- range initial $names }}{{ $group = get $group . | default dict }}{{ end -}}
{{- if and (hasKey $group (last $names)) (not (has (toJson (get $group (last $names))) (list "null" (toJson $allowed)))) -}}
{{- fail (printf "region.values.%s: Flowplane sets this for each cluster. Remove it." $path) -}}
{{- end -}}
{{- end -}}
{{- $store := $values.backupStore | default dict -}}
{{- if not (hasKey $store "enabled") -}}
{{- $_ := set $values "backupStore" (set $store "enabled" .Values.backupStore.enabled) -}}
{{- end -}}
{{- include "shared.validateEngine" (dict "values" $values "at" "region.values.") -}}
{{- end }}
