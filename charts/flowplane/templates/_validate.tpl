{{/* What a schema cannot say. Each refusal is a sentence that names what would help. */}}
{{- define "flowplane.validate" -}}
{{- if eq .Release.Namespace "flowplane-system" -}}
{{- fail "Not into flowplane-system: a region's memory lies there, and has to outlive us. Choose another namespace." -}}
{{- end -}}
{{- if hasPrefix "fp-" .Release.Namespace -}}
{{- fail "Not into a namespace fp-...: those are engine clusters' own. Choose another namespace." -}}
{{- end -}}
{{- range $name, $value := dict "image.repository" .Values.image.repository "addresses.public" .Values.addresses.public "addresses.api" .Values.addresses.api "mail.from" .Values.mail.from "region.slug" .Values.region.slug "region.domain" .Values.region.domain -}}
{{- if not $value -}}
{{- fail (printf "%s: has to be set." $name) -}}
{{- end -}}
{{- end -}}
{{- if regexMatch "^$|(^|/)camunda/zeebe$" .Values.region.engineImage -}}
{{- fail "region.engineImage: has to be set, and the former default camunda/zeebe does not count. Build engine/Containerfile and name its repository; see docs/kubernetes.md." -}}
{{- end -}}
{{- if .Values.backupStore.enabled -}}
{{- range $name := list "endpoint" "bucket" -}}
{{- if not (get $.Values.backupStore $name) -}}
{{- fail (printf "backupStore.%s: is needed when backupStore.enabled." $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and .Values.ingress.enabled (not (and .Values.ingress.className (or .Values.ingress.tlsSecret .Values.ingress.externalTls))) -}}
{{- fail "ingress: give className and tlsSecret. Passwords and tokens must not travel in clear. If a load balancer holds the certificate, set ingress.externalTls instead of tlsSecret." -}}
{{- end -}}
{{- if and (.Values.httpRoute).enabled (not .Values.httpRoute.parentRefs) -}}
{{- fail "httpRoute.parentRefs: is needed: the Gateway and its HTTPS listener." -}}
{{- end -}}
{{- if ((.Values.monitoring).serviceMonitor).enabled -}}
{{- if not .Values.secrets.withMetricsToken -}}
{{- fail "monitoring.serviceMonitor: needs secrets.withMetricsToken, or /metrics refuses Prometheus." -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.metricsFrom) -}}
{{- fail "networkPolicy.metricsFrom: is needed, or Prometheus cannot reach web." -}}
{{- end -}}
{{- end -}}
{{- range $name, $process := pick .Values "web" "worker" "clock" "watch" "migration" -}}
{{- $request := include "shared.millis" ((($process.resources).requests).cpu | default (print $process.cpuMillis "m")) -}}
{{- include "shared.validateCpuLimit" (dict "at" (print $name ".") "limit" (($process.resources).limits).cpu "request" $request) -}}
{{- end -}}
{{- include "shared.validateExtras" (dict "values" .Values "at" "" "volumes" (list "settings" "settings-owner" "settings-system" "tmp" "run" "kubeconfigs") "paths" (list "/etc/flowplane" "/tmp" "/run/flowplane" "/etc/kubeconfigs")) -}}
{{- if and (ne ((.Values.service).type | default "ClusterIP") "ClusterIP") (not (kindIs "slice" .Values.trustedProxies)) -}}
{{- fail "trustedProxies: is needed with this service.type, because any client may arrive from a node's private address. Name your proxies, or give []." -}}
{{- end -}}
{{- if .Values.networkPolicy.enabled -}}
{{- $policy := .Values.networkPolicy -}}
{{- if and (not $policy.database.peers) (not .Values.trial.postgres.enabled) -}}
{{- fail "networkPolicy.database.peers: is needed, or nobody reaches PostgreSQL." -}}
{{- end -}}
{{- if and (not $policy.broker.peers) (not .Values.trial.redis.enabled) -}}
{{- fail "networkPolicy.broker.peers: is needed, or nobody reaches Redis." -}}
{{- end -}}
{{- if not $policy.mail.peers -}}
{{- fail "networkPolicy.mail.peers: is needed, or no mail is sent, and nobody can sign up." -}}
{{- end -}}
{{- if not $policy.kubernetesApi.peers -}}
{{- fail "networkPolicy.kubernetesApi.peers: is needed, or no region is reached: the addresses of the API servers themselves, not of the Service `kubernetes`." -}}
{{- end -}}
{{- if and .Values.backupStore.enabled (not $policy.backupStore.peers) -}}
{{- fail "networkPolicy.backupStore.peers: is needed, or backups cannot be looked after." -}}
{{- end -}}
{{- end -}}
{{- include "flowplane.validateRegion" . -}}
{{- end }}
