{{/* Cross-field checks that the schema cannot express. Each error says how to fix it. */}}
{{- define "engine-cluster.validate" -}}
{{- include "engine-cluster.protectFormerEngine" . -}}
{{- if not .Values.image.repository -}}
{{- fail "image.repository: is required and has no default. The chart's README.md says how to build the engine's image." -}}
{{- end -}}
{{- include "engine-cluster.validateLayout" . -}}
{{- include "engine-cluster.protectLayout" . -}}
{{- if not (or .Values.tls.existingSecret (and .Values.tls.certificate .Values.tls.key)) -}}
{{- fail "tls: set existingSecret, or certificate and key. Tokens must not be sent unencrypted." -}}
{{- end -}}
{{- if not (or .Values.tokenKeys.existingConfigMap .Values.tokenKeys.jwks) -}}
{{- fail "tokenKeys: set jwks or existingConfigMap. Without keys the engine rejects every client." -}}
{{- end -}}
{{- if .Values.tokenKeys.jwks -}}
{{- if not (kindIs "slice" (get (fromJson .Values.tokenKeys.jwks) "keys")) -}}
{{- fail "tokenKeys.jwks: must be a JSON document with a list under \"keys\"." -}}
{{- end -}}
{{- if regexMatch "\"(d|p|q|k)\"\\s*:" .Values.tokenKeys.jwks -}}
{{- fail "tokenKeys.jwks: contains a private key. Include only public keys, and treat this key as compromised." -}}
{{- end -}}
{{- end -}}
{{- if .Values.backupStore.enabled -}}
{{- range $name := list "endpoint" "bucket" -}}
{{- if not (get $.Values.backupStore $name) -}}
{{- fail (printf "backupStore.%s: is required when backupStore.enabled is true." $name) -}}
{{- end -}}
{{- end -}}
{{- if or .Values.backupStore.credentials .Values.backupStore.identity -}}
{{- if gt (len (compact (values (pick .Values.backupStore "credentials" "identity" "existingSecret" "accessKey")))) 1 -}}
{{- fail "backupStore: set only one of credentials, identity, existingSecret and accessKey." -}}
{{- end -}}
{{- if regexMatch "^v?1\\.[0-6]\\.[0-9]" .Values.release.version -}}
{{- fail "backupStore: credentials and identity need release 1.7.0 or later." -}}
{{- end -}}
{{- else if not (or .Values.backupStore.existingSecret (and .Values.backupStore.accessKey .Values.backupStore.secretKey)) -}}
{{- fail "backupStore: set existingSecret, or accessKey and secretKey." -}}
{{- end -}}
{{- end -}}
{{- if int .Values.archiveIntervalSeconds -}}
{{- if not .Values.backupStore.enabled -}}
{{- fail "archiveIntervalSeconds: needs a store for the archive. Set backupStore, or 0 for no archive." -}}
{{- end -}}
{{- range $name, $version := dict "release.version" .Values.release.version "image.tag" .Values.image.tag -}}
{{- if regexMatch "^v?1\\.[01]\\.[0-9]" ($version | default "") -}}
{{- fail (printf "%s: %s cannot archive its log, and would ignore archiveIntervalSeconds. Use 1.2.0 or later." $name $version) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and .Values.restoreFrom (eq .Values.dataEpoch "0") -}}
{{- fail "restoreFrom: raise dataEpoch as well. Timeline 0 is the cluster's original data, so nothing would be restored." -}}
{{- end -}}
{{- include "shared.validateEngine" (dict "values" .Values "at" "") -}}
{{- end }}
