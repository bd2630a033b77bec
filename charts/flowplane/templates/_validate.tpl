{{/* Checks that the schema cannot express. Each error says how to fix it. */}}
{{- define "flowplane.validate" -}}
{{- if eq .Release.Namespace "flowplane-system" -}}
{{- fail "Cannot install into flowplane-system: it stores region state that must outlive this release. Choose another namespace." -}}
{{- end -}}
{{- if hasPrefix "fp-" .Release.Namespace -}}
{{- fail "Cannot install into an fp-... namespace: that prefix is reserved for engine clusters. Choose another namespace." -}}
{{- end -}}
{{- range $name, $value := dict "image.repository" .Values.image.repository "addresses.public" .Values.addresses.public "addresses.api" .Values.addresses.api "mail.from" .Values.mail.from "region.slug" .Values.region.slug "region.domain" .Values.region.domain -}}
{{- if not $value -}}
{{- fail (printf "%s: is required." $name) -}}
{{- end -}}
{{- end -}}
{{- if regexMatch "^$|(^|/)camunda/zeebe$" .Values.region.engineImage -}}
{{- fail "region.engineImage: is required, and the previous default camunda/zeebe is not supported. Build engine/Containerfile and set its repository; see docs/admin/kubernetes.md." -}}
{{- end -}}
{{- include "shared.validateRepository" (dict "repository" .Values.image.repository "at" "image.repository" "advice" "Use image.tag or image.digest for those.") -}}
{{- include "shared.validateRepository" (dict "repository" .Values.region.engineImage "at" "region.engineImage" "advice" "Each cluster's release is its tag.") -}}
{{- include "flowplane.validateTrial" . -}}
{{- if (.Values.edge).enabled -}}
{{- if not (and .Values.edge.image .Values.edge.clusterDomain) -}}
{{- fail "edge: has no defaults with --reuse-values. Use --reset-then-reuse-values." -}}
{{- end -}}
{{- if .Values.region.kubeconfigSecret -}}
{{- fail "edge.enabled: the edge reaches only engines in its own Kubernetes cluster, but region.kubeconfigSecret puts them elsewhere. docs/admin/kubernetes.md shows how to run the edge there." -}}
{{- end -}}
{{- end -}}
{{- if .Values.backupStore.enabled -}}
{{- range $name := list "endpoint" "bucket" -}}
{{- if not (get (dict "endpoint" (include "flowplane.storeEndpoint" $) "bucket" $.Values.backupStore.bucket) $name) -}}
{{- fail (printf "backupStore.%s: is required when backupStore.enabled is true." $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if (.Values.backup).enabled -}}
{{- range $name := list "recipients" "existingClaim" -}}
{{- if not (get $.Values.backup $name) -}}
{{- fail (printf "backup.%s: is required when backup.enabled is true." $name) -}}
{{- end -}}
{{- end -}}
{{- include "shared.validateExtras" (dict "values" .Values "at" "" "volumes" (list "backups" "postgres-programs") "paths" (list "/backups" "/run/postgres-programs")) -}}
{{- end -}}
{{- with .Values.signIn -}}
{{- if and (eq (toString .signUp) "domain") (not .signUpDomains) -}}
{{- fail "signIn.signUpDomains: is required when signIn.signUp is domain." -}}
{{- end -}}
{{- if and (eq (toString .signUp) "open") .signUpDomains -}}
{{- fail "signIn.signUp: is open, but signIn.signUpDomains restricts it. Remove one of them." -}}
{{- end -}}
{{- if (.oidc).enabled -}}
{{- range $name := list "issuer" "clientId" -}}
{{- if not (get $.Values.signIn.oidc $name) -}}
{{- fail (printf "signIn.oidc.%s: is required when signIn.oidc.enabled is true." $name) -}}
{{- end -}}
{{- end -}}
{{- if and $.Values.networkPolicy.enabled (not ($.Values.networkPolicy.oidc).peers) -}}
{{- fail "networkPolicy.oidc.peers: is required so that web can reach the sign-in provider." -}}
{{- end -}}
{{- else if (.oidc).only -}}
{{- fail "signIn.oidc.only: needs signIn.oidc.enabled." -}}
{{- end -}}
{{- end -}}
{{- if and (.Values.stripe).enabled .Values.networkPolicy.enabled (not (.Values.networkPolicy.stripe).peers) -}}
{{- fail "networkPolicy.stripe.peers: is required so that web and clock can reach Stripe." -}}
{{- end -}}
{{- if and .Values.ingress.enabled (not (and .Values.ingress.className (or .Values.ingress.tlsSecret .Values.ingress.externalTls))) -}}
{{- fail "ingress: set className and tlsSecret. Passwords and tokens must not be sent unencrypted. If a load balancer holds the certificate, set ingress.externalTls instead of tlsSecret." -}}
{{- end -}}
{{- if and (.Values.httpRoute).enabled (not .Values.httpRoute.parentRefs) -}}
{{- fail "httpRoute.parentRefs: is required. Set it to the Gateway and its HTTPS listener." -}}
{{- end -}}
{{- if ((.Values.monitoring).serviceMonitor).enabled -}}
{{- if not .Values.secrets.withMetricsToken -}}
{{- fail "monitoring.serviceMonitor: needs secrets.withMetricsToken, or /metrics refuses Prometheus." -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.metricsFrom) -}}
{{- fail "networkPolicy.metricsFrom: is required so that Prometheus can reach web." -}}
{{- end -}}
{{- end -}}
{{- range $name, $process := pick .Values "web" "worker" "clock" "watch" "migration" "backup" "edge" -}}
{{- $request := include "shared.millis" ((($process.resources).requests).cpu | default (print $process.cpuMillis "m")) -}}
{{- include "shared.validateCpuLimit" (dict "at" (print $name ".") "limit" (($process.resources).limits).cpu "request" $request) -}}
{{- end -}}
{{- include "shared.validateExtras" (dict "values" .Values "at" "" "volumes" (list "settings" "settings-owner" "settings-system" "tmp" "run" "kubeconfigs") "paths" (list "/etc/flowplane" "/tmp" "/run/flowplane" "/etc/kubeconfigs")) -}}
{{- if and (ne ((.Values.service).type | default "ClusterIP") "ClusterIP") (not (kindIs "slice" .Values.trustedProxies)) -}}
{{- fail "trustedProxies: is required with this service.type, because any client may arrive from a node's private address. List your proxies, or set it to []." -}}
{{- end -}}
{{- if .Values.networkPolicy.enabled -}}
{{- $policy := .Values.networkPolicy -}}
{{- if and (not $policy.database.peers) (not .Values.trial.postgres.enabled) -}}
{{- fail "networkPolicy.database.peers: is required so that Flowplane can reach PostgreSQL." -}}
{{- end -}}
{{- if and (not $policy.broker.peers) (not .Values.trial.redis.enabled) -}}
{{- fail "networkPolicy.broker.peers: is required so that Flowplane can reach Redis." -}}
{{- end -}}
{{- if not (or $policy.mail.peers .Values.trial.standalone) -}}
{{- fail "networkPolicy.mail.peers: is required. Without it, no mail is sent and users cannot sign up." -}}
{{- end -}}
{{- if not (or $policy.kubernetesApi.peers $policy.kubernetesApi.anyAddress) -}}
{{- fail "networkPolicy.kubernetesApi.peers: is required so that Flowplane can reach its regions. List the API servers' addresses, and on EKS also the address of the Service `kubernetes`. Or set networkPolicy.kubernetesApi.anyAddress, which works with every network plugin." -}}
{{- end -}}
{{- if and (or .Values.backupStore.enabled .Values.backupStore.regionsSecret) (not $policy.backupStore.peers) (not (.Values.trial.store).enabled) -}}
{{- fail "networkPolicy.backupStore.peers: is required so that Flowplane can manage backups." -}}
{{- end -}}
{{- end -}}
{{- include "flowplane.validateRegion" . -}}
{{- end }}
