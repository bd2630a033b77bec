{{- if eq .Values.edge.kind "tlsRoute" }}
{{- $route := .Values.edge.tlsRoute }}
apiVersion: {{ $route.apiVersion }}
kind: TLSRoute
metadata:
  name: grpc
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "edge") | nindent 4 }}
spec:
  parentRefs:
    - group: gateway.networking.k8s.io
      kind: Gateway
      name: {{ $route.gateway | quote }}
      {{- with $route.gatewayNamespace }}
      namespace: {{ . | quote }}
      {{- end }}
      sectionName: {{ $route.grpcListener | quote }}
  hostnames:
    - {{ .Values.cluster.hostName | quote }}
  rules:
    - backendRefs:
        - group: ""
          kind: Service
          name: gateway
          port: 26500
          weight: 1
{{- else if eq .Values.edge.kind "ingress" }}
{{- $ingress := .Values.edge.ingress }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: grpc
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "edge") | nindent 4 }}
  annotations:
    {{- toYaml $ingress.annotations | nindent 4 }}
spec:
  ingressClassName: {{ $ingress.className | quote }}
  tls:
    - hosts:
        - {{ .Values.cluster.hostName | quote }}
  rules:
    - host: {{ .Values.cluster.hostName | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: gateway
                port:
                  name: grpc
{{- end }}
