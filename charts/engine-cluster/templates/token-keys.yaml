{{- if not .Values.tokenKeys.existingConfigMap }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: token-keys
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "token-keys") | nindent 2 }}
data:
  certs: {{ .Values.tokenKeys.jwks | toJson }}
{{- end }}
