{{/* What a schema cannot say: how values fit each other. Each refusal is a sentence that names what would help. */}}
{{- define "engine-cluster.validate" -}}
{{- include "engine-cluster.protectFormerEngine" . -}}
{{- if not .Values.image.repository -}}
{{- fail "image.repository: is needed, and has no default. The chart's README.md says how to build the engine's image." -}}
{{- end -}}
{{- if gt (int .Values.replicas) 1 -}}
{{- fail "replicas: must be 0 or 1. A second pod would be a separate engine behind the same address." -}}
{{- end -}}
{{- if not (or .Values.tls.existingSecret (and .Values.tls.certificate .Values.tls.key)) -}}
{{- fail "tls: give existingSecret, or certificate and key. Tokens must not travel in clear." -}}
{{- end -}}
{{- if not (or .Values.tokenKeys.existingConfigMap .Values.tokenKeys.jwks) -}}
{{- fail "tokenKeys: give jwks or existingConfigMap. Without keys the engine lets nobody in." -}}
{{- end -}}
{{- if .Values.tokenKeys.jwks -}}
{{- if not (kindIs "slice" (get (fromJson .Values.tokenKeys.jwks) "keys")) -}}
{{- fail "tokenKeys.jwks: must be a JSON document with a list under \"keys\"." -}}
{{- end -}}
{{- if regexMatch "\"(d|p|q|k)\"\\s*:" .Values.tokenKeys.jwks -}}
{{- fail "tokenKeys.jwks: holds a private key. Only the public half belongs here, and the one you gave is burnt." -}}
{{- end -}}
{{- end -}}
{{- if .Values.backupStore.enabled -}}
{{- range $name := list "endpoint" "bucket" -}}
{{- if not (get $.Values.backupStore $name) -}}
{{- fail (printf "backupStore.%s: is needed when backupStore.enabled." $name) -}}
{{- end -}}
{{- end -}}
{{- if not (or .Values.backupStore.existingSecret (and .Values.backupStore.accessKey .Values.backupStore.secretKey)) -}}
{{- fail "backupStore: give existingSecret, or accessKey and secretKey." -}}
{{- end -}}
{{- end -}}
{{- if and .Values.restoreFrom (eq .Values.dataEpoch "0") -}}
{{- fail "restoreFrom: raise dataEpoch with it. Epoch 0 is the cluster's own data, so nothing would be restored." -}}
{{- end -}}
{{- include "shared.validateEngine" (dict "values" .Values "at" "") -}}
{{- end }}
