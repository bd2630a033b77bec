{{- if .Values.monitoring.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: engines
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "monitoring") | nindent 4 }}
    {{- with .Values.monitoring.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
  endpoints:
    - port: management
      path: /metrics
      interval: {{ .Values.monitoring.serviceMonitor.interval }}
{{- end }}
