{{- $root := . -}}
{{- $names := list "web" "worker" "clock" "watch" "migration" -}}
{{- if include "flowplane.hasTrialServers" . }}{{ $names = append $names "trial" }}{{ end -}}
{{- if (.Values.edge).enabled }}{{ $names = append $names "edge" }}{{ end -}}
{{- if include "flowplane.hasWaker" . }}{{ $names = append $names "waker" }}{{ end -}}
{{- range $names }}
{{- /* The annotations may grant a cloud identity, which the processes that face clients must not have. */}}
{{- $annotations := ternary dict ($root.Values.serviceAccount).annotations (has . (list "edge" "waker")) }}
---
# Pods that need a token opt in through their spec.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" . "annotations" $annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
---
# This region's values for charts/engine-cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "regions") | nindent 2 }}
data:
  {{ .Values.region.slug }}.yaml: |
    {{- include "flowplane.regionValues" . | nindent 4 }}
