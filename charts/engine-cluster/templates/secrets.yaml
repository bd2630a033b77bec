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
{{- if and .Values.backupStore.enabled (not .Values.backupStore.existingSecret) (not .Values.backupStore.identity) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: backup-store
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "backup-store") | nindent 2 }}
type: Opaque
data:
  {{- with .Values.backupStore.credentials }}
  credentials: {{ b64enc . | quote }}
  {{- else }}
  access-key: {{ .Values.backupStore.accessKey | b64enc }}
  secret-key: {{ .Values.backupStore.secretKey | b64enc }}
  {{- end }}
{{- end }}
{{- $secret := .Values.clusterSecret | default dict }}
{{- if and (include "engine-cluster.hasPeers" .) (not $secret.existingSecret) }}
{{- $present := dig "data" "secret" "" (lookup "v1" "Secret" .Release.Namespace "cluster-secret") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: cluster-secret
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "cluster-secret") | nindent 2 }}
type: Opaque
# A node that restarts with another secret cannot join the others.
immutable: true
data:
  secret: {{ $secret.value | default "" | b64enc | default $present | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- $sealing := .Values.sealingKeys | default dict }}
{{- if and $sealing.value (not $sealing.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: sealing-keys
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "sealing-keys") | nindent 2 }}
type: Opaque
data:
  keys: {{ $sealing.value | b64enc | quote }}
{{- end }}
