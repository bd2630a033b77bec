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
{{- $peers := dict "engines" (include "flowplane.enginePeer" . | fromJson) }}
{{- range list "web" "worker" "clock" "edge" "waker" "trial-store" }}
{{- $_ := set $peers . (include "flowplane.peer" (dict "root" $root "component" .) | fromJson) }}
{{- end }}
{{- $webFrom := concat ($policy.webFrom | default list) ($policy.metricsFrom | default list) }}
{{- if .Values.trial.standalone }}{{ $webFrom = concat $webFrom (list $peers.edge $peers.engines) }}{{ end }}
{{- with $webFrom }}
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
{{- $api := deepCopy $policy.kubernetesApi }}
{{- if .Values.trial.standalone }}
{{- /* Distributions differ in the API server's port, and a newcomer should not have to find it. */}}
{{- range (lookup "discovery.k8s.io/v1" "EndpointSlice" "default" "kubernetes").ports }}{{ $_ := set $api "port" .port }}{{ end }}
{{- end }}
{{- $destinations := list (dict "name" "kubernetes-api" "target" $api "from" (list "worker" "clock" "watch")) }}
{{- if .Values.trial.standalone }}
{{- $destinations = append $destinations (dict "name" "trial-console" "target" (dict "peers" (list $peers.web) "port" 8000) "from" (list "edge")) }}
{{- else }}
{{- $destinations = append $destinations (dict "name" "mail" "target" $policy.mail "from" (list "worker" "clock")) }}
{{- end }}
{{- if include "flowplane.hasWaker" . }}
{{- $destinations = append $destinations (dict "name" "waker-kubernetes-api" "target" $api "from" (list "waker")) }}
{{- $destinations = append $destinations (dict "name" "edge-waker" "target" (dict "peers" (list $peers.waker) "port" 1080) "from" (list "edge")) }}
{{- end }}
{{- if (.Values.edge).enabled }}
{{- $destinations = append $destinations (dict "name" "edge-clients" "target" (dict "peers" (list $peers.edge) "port" 26500) "from" (list "web" "worker" "clock")) }}
{{- $destinations = append $destinations (dict "name" "edge-internal" "target" (dict "peers" (list $peers.edge) "port" 26501) "from" (list "web" "worker" "clock")) }}
{{- $destinations = append $destinations (dict "name" "edge-health" "target" (dict "peers" (list $peers.edge) "port" 8404) "from" (list "clock")) }}
{{- end }}
{{- if (.Values.trial.store).enabled }}
{{- $destinations = append $destinations (dict "name" "trial-store-clients" "target" (dict "peers" (list (get $peers "trial-store")) "port" 9000) "from" (list "web" "worker" "clock")) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" $root "component" "network" "name" "trial-store") | nindent 2 }}
spec:
  podSelector:
    {{- include "flowplane.componentPods" (dict "root" $root "components" (list "trial-store")) | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- list $peers.web $peers.worker $peers.clock $peers.engines | toYaml | nindent 8 }}
      ports:
        - {port: 9000, protocol: TCP}
{{- end }}
{{- if and (or .Values.backupStore.enabled .Values.backupStore.regionsSecret) $policy.backupStore.peers }}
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
