{{- include "engine-cluster.validate" . -}}
{{- if .Values.namespace.create }}
{{- $labels := dict }}
{{- range list "enforce" "audit" "warn" }}{{ $_ := set $labels (print "pod-security.kubernetes.io/" .) "restricted" }}{{ end }}
{{- $labels = mergeOverwrite $labels (.Values.namespace.labels | default dict) }}
{{- $annotations := deepCopy (.Values.namespace.annotations | default dict) }}
{{- range $key, $value := .Values.card }}{{ $_ := set $annotations (print "flowplane.dev/card." $key) $value }}{{ end }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "namespace" "labels" $labels "annotations" $annotations) | nindent 2 }}
{{- end }}
