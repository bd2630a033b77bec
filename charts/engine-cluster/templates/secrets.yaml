{{- /* Never use `stringData`: the API server stores only `data`, so only `data` can be checked for drift. */ -}}
{{- if not .Values.tls.existingSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: engine-tls
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "tls") | nindent 2 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ .Values.tls.certificate | b64enc }}
  tls.key: {{ .Values.tls.key | b64enc }}
{{- end }}
{{- if and .Values.backupStore.enabled (not .Values.backupStore.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: backup-store
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "backup-store") | nindent 2 }}
type: Opaque
data:
  access-key: {{ .Values.backupStore.accessKey | b64enc }}
  secret-key: {{ .Values.backupStore.secretKey | b64enc }}
{{- end }}
