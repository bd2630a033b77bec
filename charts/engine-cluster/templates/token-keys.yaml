{{- if not .Values.tokenKeys.existingConfigMap }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: token-keys
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "token-keys") | nindent 4 }}
data:
  certs: {{ .Values.tokenKeys.jwks | toJson }}
{{- end }}
