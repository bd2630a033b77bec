{{- $root := . -}}
{{- $components := list "web" "worker" "clock" -}}
{{- if (.Values.edge).enabled }}{{ $components = append $components "edge" }}{{ end -}}
{{- if include "flowplane.hasWaker" . }}{{ $components = append $components "waker" }}{{ end -}}
{{- range $components }}
{{- if gt (int (get $root.Values .).replicas) 1 }}
---
# Only with multiple replicas: a budget for a single pod could only forbid all evictions, which blocks node drains.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  # By default, two unready pods could not be evicted, and would block the draining of their machines.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "flowplane.selector" (dict "root" $root "component" .) | nindent 6 }}
{{- end }}
{{- end }}
