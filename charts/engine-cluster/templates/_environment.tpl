{{/* The settings of a node in `.Cell`; docs/reference/engine-options.md explains them. */}}
{{- define "engine-cluster.environment" -}}
{{- $store := .Values.backupStore -}}
{{- $tlsKeys := and .Values.tls.existingSecret .Values.tls.secretKeys | default dict -}}
{{- $settings := dict
  "DATA" "/volume/data"
  "DATA_EPOCH" .Values.dataEpoch
  "LISTEN" "0.0.0.0:26500"
  "ADVERTISE" (printf "gateway.%s.svc:26500" .Release.Namespace)
  "MANAGEMENT" "0.0.0.0:9600"
  "TLS_CERTIFICATE" (print "/tls/" ($tlsKeys.certificate | default "tls.crt"))
  "TLS_KEY" (print "/tls/" ($tlsKeys.key | default "tls.key"))
  "TOKEN_KEYS" (print "/token-keys/" (and .Values.tokenKeys.existingConfigMap .Values.tokenKeys.key | default "certs"))
  "AUDIENCE" .Values.cluster.audience
  "MEMORY_LIMIT" (include "engine-cluster.nodeMebibytes" .)
-}}
{{- if include "engine-cluster.hasView" . }}{{ $_ := set $settings "VIEW_DISK" (div (int64 .Values.size.diskMiB) 4) }}{{ end -}}
{{- with .Values.restoreFrom }}{{ $_ := set $settings "RESTORE_FROM" . }}{{ end -}}
{{- if gt .Cell (sub (include "engine-cluster.cells" .) .Values.newCells) -}}
{{- $_ := set $settings "NEW_CELL" "yes" -}}
{{- else if .Values.requireData -}}
{{- $_ := set $settings "REQUIRE_DATA" "yes" -}}
{{- end -}}
{{- with int .Values.archiveIntervalSeconds }}{{ $_ := set $settings "ARCHIVE_INTERVAL" . }}{{ end -}}
{{- if gt (int .Values.size.partitions) 1 }}{{ $_ := set $settings "PARTITIONS" (int .Values.size.partitions) }}{{ end -}}
{{- with include "engine-cluster.messagePartitions" . }}{{ $_ := set $settings "MESSAGE_PARTITIONS" . }}{{ end -}}
{{- with .Values.consoleUrl }}{{ $_ := set $settings "CONSOLE_URL" . }}{{ end -}}
{{- with include "engine-cluster.tokenUrl" . }}{{ $_ := set $settings "TOKEN_URL" . }}{{ end -}}
{{- if .Values.keepConnectorJobs }}{{ $_ := set $settings "CONNECTORS" "no" }}{{ end -}}
{{- if .Values.fromSingleNode }}{{ $_ := set $settings "FROM_SINGLE_NODE" "yes" }}{{ end -}}
{{- with and (not (kindIs "invalid" (.Values.placement).number)) .Values.placement -}}
{{- $_ := set $settings "PLACEMENT" (int64 .number | toString) -}}
{{- with .ownerUrl }}{{ $_ := set $settings "OWNER_URL" . }}{{ end -}}
{{- with .earlierAudiences }}{{ $_ := set $settings "EARLIER_AUDIENCES" (join "," .) }}{{ end -}}
{{- with int64 .sealedFor }}{{ $_ := set $settings "SEALED_FOR" . }}{{ end -}}
{{- with int64 .prefetch }}{{ $_ := set $settings "PREFETCH" . }}{{ end -}}
{{- end -}}
{{- if include "engine-cluster.isReplicated" . -}}
{{- $_ := set $settings "LOG_SERVERS" (include "engine-cluster.logAddresses" (dict "root" . "port" 4222)) -}}
{{- $_ := set $settings "LOG_ROUTES" (include "engine-cluster.logAddresses" (dict "root" . "port" 6222)) -}}
{{- end -}}
{{- if include "engine-cluster.hasCells" . -}}
{{- $_ := set $settings "CELLS" (int .Values.size.cells) -}}
{{- $_ := set $settings "CELL_LINKS" (include "engine-cluster.logAddresses" (dict "root" . "port" 7222)) -}}
{{- end -}}
{{- if $store.enabled -}}
{{- $settings = merge $settings (dict
  "BACKUP_ENDPOINT" $store.endpoint
  "BACKUP_BUCKET" $store.bucket
  "BACKUP_REGION" $store.region
  "BACKUP_ADDRESSING" (ternary "path" "host" $store.pathStyle)
  "BACKUP_PREFIX" ($store.basePath | default .Values.cluster.id)
) -}}
{{- end -}}
{{- range $name, $value := $settings }}
- name: FLOWPLANE_ENGINE_{{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- if include "engine-cluster.hasPeers" . }}
{{- $secret := .Values.clusterSecret | default dict }}
- name: FLOWPLANE_ENGINE_NODE_ID
  valueFrom:
    fieldRef:
      apiVersion: v1
      fieldPath: metadata.name
- name: FLOWPLANE_ENGINE_CLUSTER_SECRET
  valueFrom:
    secretKeyRef:
      name: {{ $secret.existingSecret | default "cluster-secret" | quote }}
      key: {{ and $secret.existingSecret $secret.key | default "secret" | quote }}
{{- end }}
{{- if not (or (include "engine-cluster.hasPeers" .) (regexMatch "^v?1\\.[0-8]\\.[0-9]" .Values.release.version)) }}
{{- /* A node that has closed its port to fall asleep must tell a restart of its container from a wake. */}}
- name: FLOWPLANE_ENGINE_POD_UID
  valueFrom:
    fieldRef:
      apiVersion: v1
      fieldPath: metadata.uid
{{- /* Flowplane adds this annotation if tokens are revoked while the node has no pod. */}}
- name: FLOWPLANE_ENGINE_REVOCATIONS
  valueFrom:
    fieldRef:
      apiVersion: v1
      fieldPath: metadata.annotations['flowplane.dev/revocations']
{{- end }}
{{- if include "engine-cluster.usesProxy" . }}
{{- include "shared.proxyVariables" (dict "proxy" .Values.outboundProxy "prefix" "FLOWPLANE_ENGINE_") }}
{{- with .Values.outboundProxy.existingSecret }}
- name: FLOWPLANE_ENGINE_OUTBOUND_PROXY
  valueFrom:
    secretKeyRef:
      name: {{ quote . }}
      key: {{ $.Values.outboundProxy.key | default "url" | quote }}
{{- end }}
{{- end }}
{{- $sealing := .Values.sealingKeys | default dict }}
{{- if include "engine-cluster.mountsSealingKeys" . }}
- name: FLOWPLANE_ENGINE_SEALING_KEYS_FILE
  value: /sealing-keys/keys
{{- else if or $sealing.value $sealing.existingSecret }}
- name: FLOWPLANE_ENGINE_SEALING_KEYS
  valueFrom:
    secretKeyRef:
      name: {{ $sealing.existingSecret | default "sealing-keys" | quote }}
      key: {{ and $sealing.existingSecret $sealing.key | default "keys" | quote }}
{{- end }}
{{- if and $store.enabled $store.credentials }}
- name: AWS_SHARED_CREDENTIALS_FILE
  value: /backup-store/credentials
- name: AWS_PROFILE
  value: {{ $store.profile | default "default" | quote }}
{{- else if and $store.enabled (not $store.identity) }}
{{- $keys := and $store.existingSecret $store.secretKeys | default dict }}
{{- range $name, $key := dict "ACCESS_KEY" ($keys.accessKey | default "access-key") "SECRET_KEY" ($keys.secretKey | default "secret-key") }}
- name: FLOWPLANE_ENGINE_BACKUP_{{ $name }}
  valueFrom:
    secretKeyRef:
      name: {{ $store.existingSecret | default "backup-store" | quote }}
      key: {{ $key | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* "true" if there are sealing keys, and the release reads new ones while it runs. */}}
{{- define "engine-cluster.mountsSealingKeys" -}}
{{- $sealing := .Values.sealingKeys | default dict -}}
{{- if and (or $sealing.value $sealing.existingSecret) (not (regexMatch "^v?1\\.[0-8]\\.[0-9]" .Values.release.version)) }}true{{ end -}}
{{- end }}

{{/* The token endpoint, if the release can use it. The pods of an earlier one stay as they are. */}}
{{- define "engine-cluster.tokenUrl" -}}
{{- if not (regexMatch "^v?1\\.[0-7]\\.[0-9]" .Values.release.version) }}{{ (.Values.auth).tokenUrl | default "" }}{{ end -}}
{{- end }}

{{/* "true" if there is a proxy, and the release can use it. The pods of an earlier one stay as they are. */}}
{{- define "engine-cluster.usesProxy" -}}
{{- $proxy := .Values.outboundProxy | default dict -}}
{{- if and (or $proxy.url $proxy.existingSecret) (not (regexMatch "^v?1\\.[0-6]\\.[0-9]" .Values.release.version)) }}true{{ end -}}
{{- end }}

{{/* "true" if a node runs the view in a child process, which it does from release 1.4.0 on. Otherwise empty. */}}
{{- define "engine-cluster.hasView" -}}
{{- if not (regexMatch "^v?1\\.[0-3]\\.[0-9]" .Values.release.version) }}true{{ end -}}
{{- end }}

{{/*
The node must refuse new work before the kernel kills the container. It measures only its own process, while the container
also holds the log server (64 MiB), the view (64 MiB) and the fork that writes a snapshot, which can grow as large as
the node. Below 96 MiB, an idle node would be short of memory.
*/}}
{{- define "engine-cluster.nodeMebibytes" -}}
{{- $others := ternary 64 128 (empty (include "engine-cluster.hasView" .)) -}}
{{ max 96 (div (sub (int64 .Values.size.memoryMiB) $others) 2) }}
{{- end }}
