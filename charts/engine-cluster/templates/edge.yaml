{{- if eq .Values.edge.kind "tlsRoute" }}
{{- $route := .Values.edge.tlsRoute }}
apiVersion: {{ $route.apiVersion }}
kind: TLSRoute
metadata:
  name: grpc
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "edge") | nindent 2 }}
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
{{- /* Fall back to ingress-nginx, the previous default, unless an annotation enables passthrough for another controller. */}}
{{- $annotations := dict "nginx.ingress.kubernetes.io/ssl-passthrough" "true" "nginx.ingress.kubernetes.io/backend-protocol" "GRPCS" }}
{{- range $name, $value := $ingress.annotations }}
{{- if and (contains "passthrough" (print $name $value)) (not (hasPrefix "nginx." $name)) }}{{ $annotations = dict }}{{ end }}
{{- end }}
{{- range $name, $value := $ingress.annotations }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $annotations $name }}{{ else }}{{ $_ := set $annotations $name $value }}{{ end }}
{{- end }}
{{- /* OpenShift refuses a passthrough Route with a path, and waits for the Secret of each host under `tls`. */}}
{{- $isOpenShiftRoute := eq (get $annotations "route.openshift.io/termination") "passthrough" }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: grpc
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "edge" "annotations" $annotations) | nindent 2 }}
spec:
  ingressClassName: {{ $ingress.className | default "nginx" | quote }}
  {{- if not $isOpenShiftRoute }}
  tls:
    - hosts:
        - {{ .Values.cluster.hostName | quote }}
  {{- end }}
  rules:
    - host: {{ .Values.cluster.hostName | quote }}
      http:
        paths:
          {{- if $isOpenShiftRoute }}
          - pathType: ImplementationSpecific
          {{- else }}
          - path: /
            pathType: Prefix
          {{- end }}
            backend:
              service:
                name: gateway
                port:
                  name: grpc
{{- end }}
