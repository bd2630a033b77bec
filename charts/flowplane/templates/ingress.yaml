{{- if .Values.ingress.enabled }}
{{- $hosts := include "flowplane.publicHosts" . | fromJsonArray -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "web" "annotations" .Values.ingress.annotations) | nindent 2 }}
spec:
  ingressClassName: {{ .Values.ingress.className | quote }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - hosts: {{ toJson $hosts }}
      secretName: {{ . | quote }}
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: web
                port:
                  name: http
    {{- end }}
{{- end }}
