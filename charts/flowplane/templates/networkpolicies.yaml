{{- if .Values.networkPolicy.enabled }}
{{- $root := . -}}
{{- $policy := .Values.networkPolicy -}}
{{- $databaseClients := list "web" "worker" "clock" "watch" "migration" -}}
{{- if (.Values.backup).enabled }}{{ $databaseClients = append $databaseClients "backup" }}{{ end -}}
{{- $stores := list (dict "name" "database" "trial" "postgres" "from" $databaseClients) (dict "name" "broker" "trial" "redis" "from" (list "web" "worker" "clock" "watch")) -}}
# Deny all traffic of this release's pods that is not allowed below. Other pods in the namespace are not affected.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "network" "name" "default-deny") | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.allPods" . | nindent 4 }}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "network" "name" "names") | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.allPods" . | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- include "shared.dnsRules" $policy | trim | nindent 4 }}
{{- with $policy.extraEgress }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" "extra-egress") | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.allPods" $root | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- include "shared.extraEgress" . | nindent 4 }}
{{- end }}
{{- with concat ($policy.webFrom | default list) ($policy.metricsFrom | default list) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" "web") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "flowplane.selector" (dict "root" $root "component" "web") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {port: 8000, protocol: TCP}
{{- end }}
{{- /* The clock process measures the web process for the status page. */}}
{{- range list (list "clock" "Egress" "to" "web") (list "web" "Ingress" "from" "clock") }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" (printf "status-%s" (first .))) | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.componentPods" (dict "root" $root "components" (list (first .))) | nindent 4 }}
  policyTypes: [{{ index . 1 }}]
  {{ index . 1 | lower }}:
    - {{ index . 2 }}:
        - podSelector:
            {{- include "flowplane.componentPods" (dict "root" $root "components" (list (last .))) | nindent 12 }}
      ports:
        - {port: 8000, protocol: TCP}
{{- end }}
{{- range $stores }}
{{- $isTrial := (get $root.Values.trial .trial).enabled }}
{{- $target := get $policy .name }}
{{- $port := ternary (ternary 5432 6379 (eq .trial "postgres")) (int $target.port) $isTrial }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" .name) | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.componentPods" (dict "root" $root "components" .from) | nindent 4 }}
  policyTypes: [Egress]
  egress:
    - to:
        {{- if $isTrial }}
        - podSelector:
            matchLabels:
              {{- include "flowplane.selector" (dict "root" $root "component" (printf "trial-%s" .trial)) | nindent 14 }}
        {{- else }}
        {{- toYaml $target.peers | nindent 8 }}
        {{- end }}
      ports:
        - {port: {{ $port }}, protocol: TCP}
{{- if $isTrial }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" (printf "trial-%s" .trial)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "flowplane.selector" (dict "root" $root "component" (printf "trial-%s" .trial)) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            {{- include "flowplane.componentPods" (dict "root" $root "components" .from) | nindent 12 }}
      ports:
        - {port: {{ $port }}, protocol: TCP}
{{- end }}
{{- end }}
{{- if ($policy.outbound).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" "outbound") | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.componentPods" (dict "root" $root "components" (list "web" "clock")) | nindent 4 }}
  policyTypes: [Egress]
  egress:
    - to:
        {{- include "shared.publicPeers" $policy.outbound | trim | nindent 8 }}
      ports:
        {{- range $policy.outbound.ports | default (list 443) }}
        - {port: {{ int . }}, protocol: TCP}
        {{- end }}
{{- end }}
{{- if or .Values.backupStore.identity .Values.backupStore.roleArn }}
{{- $public := $policy.outbound | default dict }}
{{- if ($policy.tokenService).peers }}{{ $public = dict }}{{ end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" "cloud-identity") | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.componentPods" (dict "root" $root "components" (list "web" "worker" "clock")) | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- include "shared.cloudIdentityRules" $public | nindent 4 }}
{{- end }}
{{- $destinations := list (dict "name" "kubernetes-api" "target" $policy.kubernetesApi "from" (list "worker" "clock" "watch")) (dict "name" "mail" "target" $policy.mail "from" (list "worker" "clock")) -}}
{{- if or .Values.backupStore.enabled .Values.backupStore.regionsSecret }}
{{- $destinations = append $destinations (dict "name" "backup-store" "target" $policy.backupStore "from" (list "web" "worker" "clock")) }}
{{- end }}
{{- if ($policy.tokenService).peers }}
{{- $destinations = append $destinations (dict "name" "token-service" "target" (merge (dict) $policy.tokenService (dict "port" 443)) "from" (list "web" "worker" "clock")) }}
{{- end }}
{{- if ((.Values.signIn).oidc).enabled }}
{{- $destinations = append $destinations (dict "name" "oidc" "target" (merge (dict) $policy.oidc (dict "port" 443)) "from" (list "web")) }}
{{- end }}
{{- if (.Values.stripe).enabled }}
{{- $destinations = append $destinations (dict "name" "stripe" "target" (merge (dict) $policy.stripe (dict "port" 443)) "from" (list "web" "clock")) }}
{{- end }}
{{- if include "flowplane.usesProxy" (dict "root" $root "component" "web") }}
{{- $destinations = append $destinations (dict "name" "outbound-proxy" "target" (dict "peers" .Values.outboundProxy.peers "port" (int (include "shared.proxyPort" .Values.outboundProxy))) "from" (list "web" "clock")) }}
{{- end }}
{{- if ($policy.engines).peers }}
{{- $engines := merge (dict) $policy.engines (dict "port" 443) }}
{{- if and $engines.endPort (lt (int $engines.endPort) (int $engines.port)) }}
{{- fail "networkPolicy.engines.endPort: must be 0, or at least the port." }}
{{- end }}
{{- $destinations = append $destinations (dict "name" "engines" "target" $engines "from" (list "web")) }}
{{- end }}
{{- range $destinations }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" .name) | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.componentPods" (dict "root" $root "components" .from) | nindent 4 }}
  policyTypes: [Egress]
  egress:
    {{- if .target.anyAddress }}
    {{- /* Cilium matches no machine with an ipBlock, so this rule has no peers. The Service `kubernetes` has port 443. */}}
    - ports:
        {{- range list 443 (int .target.port) | uniq }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    {{- else }}
    - to:
        {{- toYaml .target.peers | nindent 8 }}
      ports:
        - {port: {{ int .target.port }}{{ with .target.endPort }}, endPort: {{ int . }}{{ end }}, protocol: TCP}
    {{- end }}
{{- end }}
{{- end }}
