{{- if .Values.networkPolicy.enabled }}
# Deny all traffic that is not allowed below. The management port 9600 stays closed because it has no authentication.
# The kubelet can always reach it. The API server (pods/proxy) can if it runs on the pod's node or the network plugin
# allows traffic from nodes. Otherwise add the API server to networkPolicy.managementFrom.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: default-deny
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
{{- with .Values.networkPolicy.clientsFrom }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: clients
  namespace: {{ $.Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" $ "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 26500
          protocol: TCP
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: names
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
    {{- include "shared.dnsRules" .Values.networkPolicy | trim | nindent 4 }}
{{- $betweenNodes := dict }}
{{- if include "engine-cluster.isReplicated" . }}
{{- $_ := set $betweenNodes "log" (list (dict "port" 4222 "protocol" "TCP") (dict "port" 6222 "protocol" "TCP")) }}
{{- end }}
{{- if include "engine-cluster.hasCells" . }}
{{- $_ := set $betweenNodes "cell-links" (list (dict "port" 7222 "protocol" "TCP")) }}
{{- end }}
{{- $pods := dict "podSelector" (dict "matchLabels" (include "engine-cluster.selector" . | fromYaml)) }}
{{- range $name, $ports := $betweenNodes }}
---
# A peer without a namespaceSelector matches only pods in this namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" $ "component" "network") | nindent 2 }}
spec:
  {{- toYaml $pods | nindent 2 }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- toYaml (list (dict "from" (list $pods) "ports" $ports)) | nindent 4 }}
  egress:
    {{- toYaml (list (dict "to" (list $pods) "ports" $ports)) | nindent 4 }}
{{- end }}
{{- if and (.Values.networkPolicy.webhooks).enabled (include "engine-cluster.hasView" .) }}
---
# The view delivers the alerts. It runs on any node with a log server, or before release 1.7.0 on node 0.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: webhooks
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
    {{- if regexMatch "^v?1\\.[4-6]\\.[0-9]" .Values.release.version }}
      statefulset.kubernetes.io/pod-name: engine-0
    {{- else }}
    matchExpressions:
      - key: statefulset.kubernetes.io/pod-name
        operator: In
        values: {{ include "engine-cluster.logPods" . }}
    {{- end }}
  policyTypes: [Egress]
  egress:
    - to:
        {{- include "shared.publicPeers" .Values.networkPolicy.webhooks | trim | nindent 8 }}
      ports:
        {{- /* Release 1.6.0 is the first that reaches Kafka and collectors. Reused values lack their ports. */}}
        {{- $ports := .Values.networkPolicy.webhooks.ports | default (list 443 4318 9092 9093 9094 9096 9194 9196 9198 9411) }}
        {{- range regexMatch "^v?1\\.[45]\\.[0-9]" .Values.release.version | ternary (list 443) $ports }}
        - port: {{ int . }}
          protocol: TCP
        {{- end }}
{{- end }}
{{- $endpoint := .Values.networkPolicy.tokenEndpoint | default dict }}
{{- if and (include "engine-cluster.tokenUrl" .) (or $endpoint.peers (.Values.networkPolicy.webhooks).enabled) }}
{{- $url := urlParse .Values.auth.tokenUrl }}
{{- $urlPort := regexFind ":[0-9]+$" $url.host | trimPrefix ":" | atoi | default (eq $url.scheme "https" | ternary 443 80) }}
---
# Any node may have to fetch a token for a client that uses HTTP Basic.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: token-endpoint
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - to:
        {{- if $endpoint.peers }}
        {{- toYaml $endpoint.peers | nindent 8 }}
        {{- else }}
        {{- include "shared.publicPeers" .Values.networkPolicy.webhooks | trim | nindent 8 }}
        {{- end }}
      ports:
        - port: {{ int $endpoint.port | default $urlPort }}
          protocol: TCP
{{- end }}
{{- if include "engine-cluster.usesProxy" . }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: outbound-proxy
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - to:
        {{- toYaml .Values.outboundProxy.peers | nindent 8 }}
      ports:
        - port: {{ include "shared.proxyPort" .Values.outboundProxy }}
          protocol: TCP
{{- end }}
{{- with .Values.networkPolicy.extraEgress }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: extra-egress
  namespace: {{ $.Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" $ "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" $ | nindent 6 }}
  policyTypes: [Egress]
  egress:
    {{- include "shared.extraEgress" . | nindent 4 }}
{{- end }}
{{- if .Values.backupStore.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-store
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - to:
        {{- with .Values.backupStore.network.cidr }}
        - ipBlock:
            cidr: {{ quote . }}
        {{- end }}
        {{- with .Values.backupStore.network.peers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - port: {{ int .Values.backupStore.network.port }}
          protocol: TCP
{{- end }}
{{- if and .Values.backupStore.enabled .Values.backupStore.identity }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cloud-identity
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
  policyTypes: [Egress]
  egress:
    {{- include "shared.cloudIdentityRules" (.Values.networkPolicy.webhooks | default dict) | nindent 4 }}
{{- end }}
{{- with .Values.networkPolicy.managementFrom }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: management
  namespace: {{ $.Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" $ "component" "network") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "engine-cluster.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - port: 9600
          protocol: TCP
{{- end }}
{{- end }}
