{{/*
Templates shared by both charts. Edit the file in charts/engine-cluster; `python -m tests.charts.shared` copies it.
Any optional value may be missing: a region sets only some, and `helm upgrade --reuse-values` adds no new defaults.
*/}}

{{/* The entries of a dict that are not empty. */}}
{{- define "shared.fields" -}}
{{- range $name, $value := . }}
{{- if $value }}
{{ toYaml (dict $name $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The chart's `own` labels (YAML), extra `labels` and `annotations`, and the common ones. */}}
{{- define "shared.labelsAndAnnotations" -}}
labels:
  {{- .own | nindent 2 }}
  {{- $labels := merge (dict) (.labels | default dict) (.root.Values.commonLabels | default dict) }}
  {{- with $labels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- include "shared.fields" (dict "annotations" (merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict))) }}
{{- end }}

{{/* A quantity in the API server's canonical form (1Gi, not 1024Mi), so that it is not mistaken for drift. */}}
{{- define "shared.mebibytes" -}}
{{- $size := int64 . -}}
{{- if eq $size 0 -}}0
{{- else if eq (mod $size 1048576) 0 -}}{{ div $size 1048576 }}Ti
{{- else if eq (mod $size 1024) 0 -}}{{ div $size 1024 }}Gi
{{- else -}}{{ $size }}Mi
{{- end -}}
{{- end }}

{{/* Millicores in canonical form: 1, not 1000m. */}}
{{- define "shared.cores" -}}
{{- $millis := int64 . -}}
{{- if eq (mod $millis 1000) 0 -}}{{ div $millis 1000 }}{{- else -}}{{ $millis }}m{{- end -}}
{{- end }}

{{/* A CPU quantity in millicores: 500m and 0.5 both become 500. */}}
{{- define "shared.millis" -}}
{{- if hasSuffix "m" (toString .) -}}{{ trimSuffix "m" . }}{{- else -}}{{ mulf . 1000 | ceil | int64 }}{{- end -}}
{{- end }}

{{/* `image`, with global.imageRegistry in place of its own registry. */}}
{{- define "shared.image" -}}
{{- $registry := (.root.Values.global).imageRegistry | default "" | trimSuffix "/" -}}
{{- if and $registry (not (hasPrefix (print $registry "/") .image)) -}}
{{ $registry }}/{{ regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" .image "" }}
{{- else -}}
{{ .image }}
{{- end -}}
{{- end }}

{{/* The chart appends a tag to `repository`, the value at `at`. `advice` says where a tag comes from. */}}
{{- define "shared.validateRepository" -}}
{{- if and .repository (not (regexMatch "^([^/:@]+(:[0-9]+)?/)?[^/:@]+(/[^/:@]+)*$" .repository)) -}}
{{- fail (printf "%s: must be a repository such as registry.example/name, without a scheme, tag or digest. %s" .at .advice) -}}
{{- end -}}
{{- end }}

{{- define "shared.pullSecrets" -}}
{{- $secrets := list -}}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.image.pullSecrets | default list) | compact -}}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) -}}
{{- end -}}
{{- include "shared.fields" (dict "imagePullSecrets" (uniq $secrets)) -}}
{{- end }}

{{/* `user`, if given, replaces the ids that are set. OnRootMismatch avoids a recursive chown of the volume. */}}
{{- define "shared.podSecurityContext" -}}
{{- $given := deepCopy (.root.Values.podSecurityContext | default dict) -}}
{{- if lt (len (.root.Values.caBundle | default dict)) 3 -}}
{{- /* Missing defaults mean that an older chart's values are being reused, so the ids were not removed on purpose. */ -}}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}{{ if not (hasKey $given .) }}{{ $_ := set $given . 1001 }}{{ end }}{{ end -}}
{{- end -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- range $name, $value := $given -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $isId := has $name (list "runAsUser" "runAsGroup" "fsGroup") -}}
{{- $_ := set $context $name (ternary ($.user | default $value) $value $isId) -}}
{{- end -}}
{{- end -}}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- end }}

{{/* `scheduling` as fields of a pod. A constraint without a labelSelector gets `selector` (YAML). */}}
{{- define "shared.scheduling" -}}
{{- $fields := pick .scheduling "nodeSelector" "tolerations" "priorityClassName" "affinity" -}}
{{- $constraints := list -}}
{{- range .scheduling.topologySpreadConstraints -}}
{{- $selector := .labelSelector | default (dict "matchLabels" (fromYaml $.selector)) -}}
{{- $constraints = append $constraints (set (deepCopy .) "labelSelector" $selector) -}}
{{- end -}}
{{- include "shared.fields" (set $fields "topologySpreadConstraints" $constraints) -}}
{{- end }}

{{/* Egress rules for DNS. A link-local address only ever gets port 53: a cloud's metadata service may share it. */}}
{{- define "shared.dnsRules" -}}
{{- $local := list -}}
{{- $others := list -}}
{{- range .dns -}}
{{- if regexMatch "^(169\\.254\\.|(?i)fe80:)" (dig "ipBlock" "cidr" "" .) -}}
{{- $local = append $local . -}}
{{- else -}}
{{- $others = append $others . -}}
{{- end -}}
{{- end -}}
{{- range list (dict "to" $others "ports" (.dnsPorts | default (list 53))) (dict "to" $local "ports" (list 53)) }}
{{- if .to }}
- to:
    {{- toYaml .to | nindent 4 }}
  ports:
    {{- range .ports }}
    - {port: {{ int . }}, protocol: UDP}
    - {port: {{ int . }}, protocol: TCP}
    {{- end }}
{{- end }}
{{- end }}
{{- if .dnsAnyAddress }}
- ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
{{- end }}
{{- end }}

{{/* Peers for all public addresses but those in `except`. Flowplane and the engine refuse the same closed ranges. */}}
{{- define "shared.publicPeers" -}}
{{- $closed := list
  "0.0.0.0/8" "10.0.0.0/8" "100.64.0.0/10" "127.0.0.0/8" "168.63.129.16/32" "169.254.0.0/16" "172.16.0.0/12"
  "192.0.0.0/24" "192.0.2.0/24" "192.88.99.0/24" "192.168.0.0/16" "198.18.0.0/15" "198.51.100.0/24" "203.0.113.0/24"
  "224.0.0.0/3" "2001::/23" "2001:db8::/32" "2002::/16" "3fff::/20"
}}
{{- range $all := list "0.0.0.0/0" "2000::/3" }}
- ipBlock:
    cidr: {{ $all | quote }}
    except:
      {{- range concat $closed ($.except | default list) | uniq }}
      {{- if eq (contains ":" .) (contains ":" $all) }}
      - {{ . | quote }}
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}

{{/*
Egress rules for fetching temporary keys. The first is for the agent of EKS Pod Identity. Amazon's token service has no
fixed address, so the second rule opens all public addresses but those in `except`, if they are `enabled`.
*/}}
{{- define "shared.cloudIdentityRules" -}}
- to:
    - ipBlock: {cidr: 169.254.170.23/32}
    - ipBlock: {cidr: "fd00:ec2::23/128"}
  ports:
    - {port: 80, protocol: TCP}
{{- if .enabled }}
- to:
    {{- include "shared.publicPeers" . | trim | nindent 4 }}
  ports:
    - {port: 443, protocol: TCP}
{{- end }}
{{- end }}

{{/* networkPolicy.extraEgress, with the protocol that the API server would add: policies are compared exactly. */}}
{{- define "shared.extraEgress" -}}
{{- $rules := deepCopy . -}}
{{- range $rules }}{{ range .ports }}{{ $_ := set . "protocol" (.protocol | default "TCP") }}{{ end }}{{ end -}}
{{ toYaml $rules }}
{{- end }}

{{/* A container's variables: the chart's `own` (YAML), then `extra`. Server-side apply rejects duplicate names. */}}
{{- define "shared.environment" -}}
{{- $all := fromYamlArray .own -}}
{{- if include "shared.caBundleName" .root -}}
{{- /* OpenSSL still reads the system's CA directory in addition to this file. */ -}}
{{- $all = append $all (dict "name" "SSL_CERT_FILE" "value" "/etc/ca-bundle/ca.crt") -}}
{{- end -}}
{{- $all = concat $all (.root.Values.extraEnv | default list) (.extra | default list) -}}
{{- $seen := dict -}}
{{- range $all -}}
{{- $name := regexReplaceAll "^(FLOWPLANE_.*)_FILE$" .name "${1}" -}}
{{- if hasKey $seen $name -}}
{{- fail (printf "extraEnv: %s is already set. Set it only once, or use the chart's value for it." .name) -}}
{{- end -}}
{{- $_ := set $seen $name true -}}
{{- end -}}
{{- include "shared.fields" (dict "env" $all "envFrom" .root.Values.extraEnvFrom) | trim -}}
{{- end }}

{{- define "shared.caBundleName" -}}
{{ (.Values.caBundle).existingSecret | default (.Values.caBundle).existingConfigMap | default "" }}
{{- end }}

{{- define "shared.extraVolumes" -}}
{{- with include "shared.caBundleName" . }}
- name: ca-bundle
  projected:
    sources:
      - {{ ternary "configMap" "secret" (empty $.Values.caBundle.existingSecret) }}:
          name: {{ . | quote }}
          items:
            - {key: {{ $.Values.caBundle.key | default "ca.crt" | quote }}, path: ca.crt}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "shared.extraVolumeMounts" -}}
{{- if include "shared.caBundleName" . }}
- {name: ca-bundle, mountPath: /etc/ca-bundle, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Rejects extras in `values` that conflict with the chart's `volumes` and `paths`. `at` prefixes value names in errors. */}}
{{- define "shared.validateExtras" -}}
{{- include "shared.validateProxy" . -}}
{{- if and (.values.caBundle).existingSecret (.values.caBundle).existingConfigMap -}}
{{- fail (printf "%scaBundle: set existingSecret or existingConfigMap, not both." .at) -}}
{{- end -}}
{{- $volumes := .volumes -}}
{{- if include "shared.caBundleName" (dict "Values" .values) }}{{ $volumes = append $volumes "ca-bundle" }}{{ end -}}
{{- range .values.extraVolumes -}}
{{- if has .name $volumes -}}
{{- fail (printf "%sextraVolumes: the name %s is already in use. Choose another." $.at .name) -}}
{{- end -}}
{{- $volumes = append $volumes .name -}}
{{- end -}}
{{- $paths := append .paths "/etc/ca-bundle" -}}
{{- range .values.extraVolumeMounts -}}
{{- if has (clean .mountPath) $paths -}}
{{- fail (printf "%sextraVolumeMounts: the path %s is already in use. Choose another." $.at .mountPath) -}}
{{- end -}}
{{- $paths = append $paths (clean .mountPath) -}}
{{- if not (has .name $volumes) -}}
{{- fail (printf "%sextraVolumeMounts: there is no volume %s. Add it to extraVolumes." $.at .name) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The schema does not check the URL, because its error would quote a password. */}}
{{- define "shared.validateProxy" -}}
{{- $proxy := .values.outboundProxy | default dict -}}
{{- if and $proxy.url (or $proxy.existingSecret (not (regexMatch "^(http://)?([\\w.-]+|\\[[0-9A-Fa-f:]+\\])(:[0-9]+)?/?$" $proxy.url))) -}}
{{- fail (printf "%soutboundProxy: set either url, as http://HOST:PORT, or existingSecret for a URL with a password." .at) -}}
{{- end -}}
{{- if and (or $proxy.url $proxy.existingSecret) (not $proxy.peers) (ne (toString (.values.networkPolicy).enabled) "false") -}}
{{- fail (printf "%soutboundProxy.peers: is required so that the network policy lets pods reach the proxy." .at) -}}
{{- end -}}
{{- end }}

{{/* The port that a network policy opens for this proxy. */}}
{{- define "shared.proxyPort" -}}
{{- $inUrl := regexFind ":[0-9]+/?$" (.url | default ":3128") | trimAll ":/" -}}
{{- int .port | default (atoi $inUrl) | default 80 -}}
{{- end }}

{{/* The variables of a `proxy` that are no secret. Their names begin with `prefix`. */}}
{{- define "shared.proxyVariables" -}}
{{- range $name, $value := dict "" .proxy.url "_EXCEPTIONS" (join "," .proxy.exceptions) "_HOSTS" (join "," .proxy.hosts) }}
{{- if $value }}
- {name: {{ $.prefix }}OUTBOUND_PROXY{{ $name }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
{{- end }}

{{- define "shared.validateCpuLimit" -}}
{{- if and .limit (lt (int (include "shared.millis" .limit)) (int .request)) -}}
{{- fail (printf "%sresources.limits.cpu: %v is below the request of %vm. Raise it, or lower cpuMillis." .at .limit .request) -}}
{{- end -}}
{{- end }}

{{/* Validates the engine chart's `values` that a region can set. */}}
{{- define "shared.validateEngine" -}}
{{- $values := .values -}}
{{- include "shared.validateRepository" (dict "repository" ($values.image).repository "at" (print .at "image.repository") "advice" "The tag is the engine's release, unless image.tag or image.digest pins one.") -}}
{{- $hasPolicies := ne (toString ($values.networkPolicy).enabled) "false" -}}
{{- include "shared.validateExtras" (dict "values" $values "at" .at "volumes" (list "data" "tls" "token-keys") "paths" (list "/volume" "/tls" "/token-keys")) -}}
{{- range $values.extraVolumes -}}
{{- if or .ephemeral .persistentVolumeClaim -}}
{{- fail (printf "%sextraVolumes: %s needs a claim, but an engine may only have its data claim. Use emptyDir." $.at .name) -}}
{{- end -}}
{{- end -}}
{{- include "shared.validateCpuLimit" (dict "at" .at "limit" (($values.resources).limits).cpu "request" (($values.size).cpuMillis | default 200)) -}}
{{- range $values.extraEnv -}}
{{- if regexMatch "^FLOWPLANE_ENGINE_(DATA|DATA_EPOCH|RESTORE_FROM|REQUIRE_DATA|LISTEN|ADVERTISE|MANAGEMENT|TLS_.*|TOKEN_KEYS|AUDIENCE|MEMORY_LIMIT|VIEW_DISK|BACKUP_.*|PARTITIONS|MESSAGE_PARTITIONS|FROM_SINGLE_NODE|NODE_ID|LOG_SERVERS|LOG_ROUTES|CLUSTER_SECRET|SEALING_KEYS.*)$" .name -}}
{{- fail (printf "%sextraEnv: the chart sets %s. Use the chart's value for it." $.at .name) -}}
{{- end -}}
{{- end -}}
{{- if and ($values.backupStore).enabled $hasPolicies (not (or ($values.backupStore.network).cidr ($values.backupStore.network).peers)) -}}
{{- fail (printf "%sbackupStore.network.cidr: is required so that the engine can reach the store (for example 198.51.100.7/32). For a store in pods, set backupStore.network.peers instead." .at) -}}
{{- end -}}
{{- if and (eq (toString ($values.edge).kind) "tlsRoute") (not (and ($values.edge.tlsRoute).gateway ($values.edge.tlsRoute).grpcListener)) -}}
{{- fail (printf "%sedge.tlsRoute: set gateway and grpcListener, the Gateway and its listener for gRPC." .at) -}}
{{- end -}}
{{- if and (($values.monitoring).serviceMonitor).enabled $hasPolicies (not ($values.networkPolicy).managementFrom) -}}
{{- fail (printf "%smonitoring.serviceMonitor: the network policy blocks the management port. Add the scraper's pods to networkPolicy.managementFrom, or disable the ServiceMonitor. That port has no authentication." .at) -}}
{{- end -}}
{{- end }}

{{- define "shared.ingressClassWarning" -}}
{{- if and (eq (toString (.edge).kind) "ingress") (not (.edge.ingress).className) }}

WARNING: the engines' edge.ingress.className is not set, so they fall back to ingress-nginx, which is retired and gets no
security fixes. Set your controller's class, or use edge.kind tlsRoute.
{{- end }}
{{- end }}
