{{- if (.Values.httpRoute).enabled }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "web" "annotations" .Values.httpRoute.annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- toYaml .Values.httpRoute.parentRefs | nindent 4 }}
  hostnames: {{ include "flowplane.publicHosts" . }}
  rules:
    - backendRefs:
        - {name: web, port: 80}
{{- end }}
