{{- if (.Values.httpRoute).enabled }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "web" "annotations" .Values.httpRoute.annotations) | nindent 2 }}
spec:
  # The API server's defaults are spelled out, because Argo CD reports them as a difference otherwise.
  parentRefs:
    {{- range .Values.httpRoute.parentRefs }}
    {{- $parent := dict "group" "gateway.networking.k8s.io" "kind" "Gateway" }}
    {{- range $name, $value := . }}{{ $_ := set $parent $name $value }}{{ end }}
    - {{ toJson $parent }}
    {{- end }}
  hostnames: {{ include "flowplane.publicHosts" . }}
  rules:
    - matches:
        - path: {type: PathPrefix, value: /}
      backendRefs:
        - {group: "", kind: Service, name: web, port: 80, weight: 1}
{{- if .Values.httpRoute.gkeHealthCheck }}
---
# By default, GKE's Gateway checks the path /, which refuses a request whose host is a pod's address.
apiVersion: networking.gke.io/v1
kind: HealthCheckPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "web") | nindent 2 }}
spec:
  targetRef: {group: "", kind: Service, name: web}
  default:
    config:
      type: HTTP
      httpHealthCheck: {portSpecification: USE_SERVING_PORT, requestPath: /healthz}
{{- end }}
{{- end }}
