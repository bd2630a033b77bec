{{- $monitor := (.Values.monitoring).serviceMonitor | default dict -}}
{{- $rule := (.Values.monitoring).prometheusRule | default dict -}}
{{- if $monitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "web" "labels" $monitor.labels) | nindent 2 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "flowplane.selector" (dict "root" . "component" "web") | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ $monitor.interval | default "30s" }}
      authorization:
        credentials:
          name: {{ .Values.secrets.existingSecret | quote }}
          key: {{ (.Values.secrets.secretKeys).metricsToken | default "metrics-token" | quote }}
{{- end }}
{{- if and $monitor.enabled (.Values.edge).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "edge" "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "flowplane.selector" (dict "root" . "component" "edge") | nindent 6 }}
  endpoints:
    - port: health
      path: /metrics
      interval: {{ $monitor.interval | default "30s" }}
{{- end }}
{{- if and $monitor.enabled (include "flowplane.hasWaker" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "waker" "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "flowplane.selector" (dict "root" . "component" "waker") | nindent 6 }}
  endpoints:
    - port: metrics
      path: /metrics
      interval: {{ $monitor.interval | default "30s" }}
{{- end }}
{{- if $rule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "alerts" "labels" $rule.labels) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
