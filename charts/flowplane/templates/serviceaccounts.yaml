{{- $root := . -}}
{{- $names := list "web" "worker" "clock" "watch" "migration" -}}
{{- if or .Values.trial.postgres.enabled .Values.trial.redis.enabled }}{{ $names = append $names "trial" }}{{ end -}}
{{- range $names }}
---
# Pods that need a token opt in through their spec.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" . "annotations" ($root.Values.serviceAccount).annotations) | nindent 2 }}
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
