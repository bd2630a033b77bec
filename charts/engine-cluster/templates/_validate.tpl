{{/* What a schema cannot say: how values fit each other. Each refusal is a sentence that names what would help. */}}
{{- define "engine-cluster.validate" -}}
{{- include "engine-cluster.protectFormerEngine" . -}}
{{- if not .Values.image.repository -}}
{{- fail "image.repository: is needed, and has no default. The chart's README.md says how to build the engine's image." -}}
{{- end -}}
{{- range $name := list "brokers" "partitions" "replicationFactor" -}}
{{- if gt (int (get $.Values.size $name)) 1 -}}
{{- fail (printf "size.%s: must be 1. Several nodes or partitions are not available yet." $name) -}}
{{- end -}}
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
{{- if and .Values.networkPolicy.enabled (not .Values.backupStore.network.cidr) -}}
{{- fail "backupStore.network.cidr: is needed, or the engine cannot reach the store (such as 198.51.100.7/32)." -}}
{{- end -}}
{{- end -}}
{{- if and .Values.restoreFrom (eq .Values.dataEpoch "0") -}}
{{- fail "restoreFrom: raise dataEpoch with it. Epoch 0 is the cluster's own data, so nothing would be restored." -}}
{{- end -}}
{{- if eq .Values.edge.kind "tlsRoute" -}}
{{- if not (and .Values.edge.tlsRoute.gateway .Values.edge.tlsRoute.grpcListener) -}}
{{- fail "edge.tlsRoute: give gateway and grpcListener, the Gateway and its listener for gRPC." -}}
{{- end -}}
{{- end -}}
{{- if and .Values.monitoring.serviceMonitor.enabled .Values.networkPolicy.enabled (not .Values.networkPolicy.managementFrom) -}}
{{- fail "monitoring.serviceMonitor: nobody may reach the management port. Name the scraper's pods in networkPolicy.managementFrom, or leave this off; that port has no authentication." -}}
{{- end -}}
{{- end }}
