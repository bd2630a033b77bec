{{/* The host names of the public and API addresses, without ports, as JSON. */}}
{{- define "flowplane.publicHosts" -}}
{{- $hosts := list -}}
{{- range list .Values.addresses.public .Values.addresses.api -}}
{{- $hosts = append $hosts (urlParse . | dig "host" "" | splitList ":" | first) -}}
{{- end -}}
{{ $hosts | uniq | toJson }}
{{- end }}

{{/* All host names that web accepts. */}}
{{- define "flowplane.hosts" -}}
{{- $hosts := concat (include "flowplane.publicHosts" . | fromJsonArray) .Values.addresses.alsoAllowed -}}
{{- if .Values.trial.standalone }}{{ $hosts = append $hosts (printf "web.%s.svc" .Release.Namespace) }}{{ end -}}
{{ $hosts | uniq | join "," }}
{{- end }}

{{- define "flowplane.trustedProxies" -}}
{{- if kindIs "slice" .Values.trustedProxies -}}
{{ join "," .Values.trustedProxies }}
{{- else -}}
10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7
{{- end -}}
{{- end }}

{{- define "flowplane.environment" -}}
{{ include "shared.environment" (dict "root" .root "own" (include "flowplane.settings" .) "extra" (get .root.Values .component).extraEnv) }}
{{- end }}

{{/*
Settings of a process. Secrets are passed as files, because child processes inherit the environment. Each process gets
only the secrets that it needs. `isReconciler` is true for the worker and clock processes.
*/}}
{{- define "flowplane.settings" -}}
{{- $values := .root.Values -}}
{{- $isReconciler := has .component (list "worker" "clock") -}}
{{- $folder := "/etc/flowplane" }}
  - {name: PYTHONUNBUFFERED, value: "1"}
  - {name: PYTHONDONTWRITEBYTECODE, value: "1"}
  - {name: HOME, value: /tmp}
  {{- range $name, $file := dict "SECRET_KEY" "secret-key" "MASTER_KEYS" "master-keys" "CREDENTIAL_PEPPER" "credential-pepper" "EMAIL_URL" "email-url" }}
  - {name: FLOWPLANE_{{ $name }}_FILE, value: {{ $folder }}/{{ $file }}}
  {{- end }}
  {{- if $values.secrets.withMetricsToken }}
  - {name: FLOWPLANE_METRICS_TOKEN_FILE, value: {{ $folder }}/metrics-token}
  {{- end }}
  - {name: FLOWPLANE_DATABASE_URL_FILE, value: {{ $folder }}/database-url}
  - {name: FLOWPLANE_BROKER_URL_FILE, value: {{ $folder }}/broker-url}
  - {name: FLOWPLANE_PUBLIC_URL, value: {{ $values.addresses.public | quote }}}
  - {name: FLOWPLANE_API_URL, value: {{ $values.addresses.api | quote }}}
  - {name: FLOWPLANE_ALLOWED_HOSTS, value: {{ include "flowplane.hosts" .root | quote }}}
  - {name: FLOWPLANE_EMAIL_FROM, value: {{ $values.mail.from | quote }}}
  - {name: FLOWPLANE_UNDO_WINDOW_SECONDS, value: {{ int64 $values.options.undoWindowSeconds | quote }}}
  {{- /* An upgrade with --reuse-values lacks these two, and zero is a valid value. */}}
  - {name: FLOWPLANE_BILLING_REVIEW_HOURS, value: {{ dig "billingReviewHours" 72 $values.options | int64 | quote }}}
  - {name: FLOWPLANE_BILLING_DUE_DAYS, value: {{ dig "billingDueDays" 14 $values.options | int64 | quote }}}
  {{- with $values.options.billingCurrency }}
  - {name: FLOWPLANE_BILLING_CURRENCY, value: {{ quote . }}}
  {{- end }}
  - {name: FLOWPLANE_TOKEN_LIFETIME_SECONDS, value: {{ int64 $values.options.tokenLifetimeSeconds | quote }}}
  - {name: FLOWPLANE_MFA, value: {{ ternary "on" "off" $values.options.mfa | quote }}}
  {{- if eq (toString ($values.signIn).operatorMfa) "false" }}
  - {name: FLOWPLANE_OPERATOR_MFA, value: "off"}
  {{- end }}
  {{- if eq .component "web" }}
  {{- include "flowplane.signInSettings" ($values.signIn | default dict) }}
  {{- end }}
  {{- if eq .component "clock" }}
  - {name: FLOWPLANE_STATUS_WEB_URL, value: "http://web"}
  {{- end }}
  - {name: FLOWPLANE_LOG_FORMAT, value: {{ $values.options.logFormat }}}
  - {name: FLOWPLANE_API_READS, value: {{ int64 $values.options.apiReads | quote }}}
  - {name: FLOWPLANE_API_WRITES, value: {{ int64 $values.options.apiWrites | quote }}}
  - {name: FLOWPLANE_REGION_REQUESTS_PER_SECOND, value: {{ int64 $values.region.requestsPerSecond | quote }}}
  - {name: FLOWPLANE_FRONTEND_DIR, value: /srv/flowplane}
  # Never run a local engine in these pods: it would be lost with the pod.
  - {name: FLOWPLANE_HOME, value: /nonexistent}
  - {name: FLOWPLANE_CACHE, value: /nonexistent}
  {{- if and (eq .component "web") $values.web.image }}
  # Releases that ran the former engine require these two.
  - {name: FLOWPLANE_JAVA_HOME, value: /nonexistent}
  - {name: FLOWPLANE_OFFERING, value: {{ $values.offering | default "internal" }}}
  # They also reject unknown settings, so web's command passes this on only if the release supports it.
  - {name: TRUSTED_PROXIES, value: {{ include "flowplane.trustedProxies" .root | quote }}}
  {{- else if eq .component "web" }}
  {{- with include "flowplane.trustedProxies" .root }}
  - {name: FLOWPLANE_TRUSTED_PROXIES, value: {{ . | quote }}}
  {{- end }}
  {{- end }}
  - {name: FLOWPLANE_CA_CERT_FILE, value: {{ $folder }}/authority.crt}
  - {name: FLOWPLANE_CA_KEY_FILE, value: {{ $folder }}/authority.key}
  - {name: FLOWPLANE_ENGINE_IMAGE, value: {{ $values.region.engineImage | quote }}}
  - {name: FLOWPLANE_EDGE_PORT, value: {{ int $values.region.edgePort | quote }}}
  {{- if and ($values.edge).enabled (or $isReconciler (eq .component "web")) }}
  - {name: FLOWPLANE_INTERNAL_EDGES, value: "{{ $values.region.slug }}=edge-internal:26501"}
  {{- end }}
  {{- if and ($values.edge).enabled (eq .component "clock") }}
  - {name: FLOWPLANE_EDGE_HEALTH, value: "{{ $values.region.slug }}=edge-internal:8404"}
  {{- end }}
  {{- if or $isReconciler (eq .component "watch") }}
  - {name: FLOWPLANE_REGION_VALUES_DIR, value: {{ $folder }}/regions}
  {{- end }}
  {{- if and $values.region.kubeconfigSecret (or $isReconciler (eq .component "watch")) }}
  - {name: FLOWPLANE_KUBECONFIG_DIR, value: /etc/kubeconfigs}
  {{- end }}
  {{- if and $values.backupStore.enabled (or $isReconciler (eq .component "web")) }}
  - {name: FLOWPLANE_BACKUP_S3_ENDPOINT, value: {{ include "flowplane.storeEndpoint" .root | quote }}}
  - {name: FLOWPLANE_BACKUP_S3_REGION, value: {{ $values.backupStore.region | quote }}}
  - {name: FLOWPLANE_BACKUP_S3_BUCKET, value: {{ $values.backupStore.bucket | quote }}}
  - {name: FLOWPLANE_BACKUP_S3_PATH_STYLE, value: {{ ternary "on" "off" $values.backupStore.pathStyle | quote }}}
  {{- range $name, $value := dict "ROLE_ARN" $values.backupStore.roleArn "STS_ENDPOINT" $values.backupStore.stsEndpoint }}
  {{- if $value }}
  - {name: FLOWPLANE_BACKUP_S3_{{ $name }}, value: {{ quote $value }}}
  {{- end }}
  {{- end }}
  {{- if $values.backupStore.identity }}
  - {name: FLOWPLANE_BACKUP_S3_IDENTITY, value: "on"}
  {{- else }}
  - {name: FLOWPLANE_BACKUP_S3_ACCESS_KEY_FILE, value: {{ $folder }}/store-access-key}
  - {name: FLOWPLANE_BACKUP_S3_SECRET_KEY_FILE, value: {{ $folder }}/store-secret-key}
  {{- end }}
  {{- end }}
  {{- if and $values.backupStore.regionsSecret (or $isReconciler (eq .component "web")) }}
  - {name: FLOWPLANE_REGION_STORES_FILE, value: {{ $folder }}/stores.yaml}
  {{- end }}
  {{- if include "flowplane.usesProxy" . }}
  {{- include "shared.proxyVariables" (dict "proxy" $values.outboundProxy "prefix" "FLOWPLANE_") | trim | nindent 2 }}
  {{- if $values.outboundProxy.existingSecret }}
  - {name: FLOWPLANE_OUTBOUND_PROXY_FILE, value: {{ $folder }}/outbound-proxy}
  {{- end }}
  {{- end }}
  {{- if include "flowplane.usesStripe" . }}
  - {name: FLOWPLANE_STRIPE_SECRET_KEY_FILE, value: {{ $folder }}/stripe-secret-key}
  - {name: FLOWPLANE_STRIPE_WEBHOOK_SECRET_FILE, value: {{ $folder }}/stripe-webhook-secret}
  {{- if hasKey $values.stripe "graceDays" }}
  - {name: FLOWPLANE_ARREARS_GRACE_DAYS, value: {{ int64 $values.stripe.graceDays | quote }}}
  {{- end }}
  {{- end }}
  {{- if and (eq .component "backup") (include "flowplane.postgresImage" .root) }}
  - {name: FLOWPLANE_POSTGRES_BIN, value: /run/postgres-programs/bin}
  {{- end }}
  {{- if has .component (list "worker" "clock" "watch") }}
  - {name: FLOWPLANE_PULSE_FILE, value: /run/flowplane/pulse}
  {{- end }}
{{- end }}

{{/* Not empty for the processes that reach customers' servers through a proxy. */}}
{{- define "flowplane.usesProxy" -}}
{{- $proxy := .root.Values.outboundProxy | default dict -}}
{{- if and (or $proxy.url $proxy.existingSecret) (has .component (list "web" "clock")) }}true{{ end -}}
{{- end }}

{{/* Not empty for the processes that call Stripe. */}}
{{- define "flowplane.usesStripe" -}}
{{- if and (.root.Values.stripe).enabled (has .component (list "web" "clock")) }}true{{ end -}}
{{- end }}

{{/* Defaults are left out, because the earlier release that `web.image` may select rejects these settings. */}}
{{- define "flowplane.signInSettings" -}}
  {{- with .signUp }}
  - {name: FLOWPLANE_SIGN_UP, value: {{ . }}}
  {{- end }}
  {{- with .signUpDomains }}
  - {name: FLOWPLANE_SIGN_UP_DOMAINS, value: {{ join "," . | quote }}}
  {{- end }}
  {{- if (.oidc).enabled }}
  - {name: FLOWPLANE_OIDC_ISSUER, value: {{ .oidc.issuer | quote }}}
  - {name: FLOWPLANE_OIDC_CLIENT_ID, value: {{ .oidc.clientId | quote }}}
  - {name: FLOWPLANE_OIDC_CLIENT_SECRET_FILE, value: /etc/flowplane/oidc-client-secret}
  - {name: FLOWPLANE_OIDC_ONLY, value: {{ ternary "on" "off" (.oidc.only | default false) | quote }}}
  {{- with .oidc.name }}
  - {name: FLOWPLANE_OIDC_NAME, value: {{ . | quote }}}
  {{- end }}
  {{- with .oidc.trustedDomains }}
  - {name: FLOWPLANE_OIDC_TRUSTED_DOMAINS, value: {{ join "," . | quote }}}
  {{- end }}
  {{- if .oidc.trustUnverified }}
  - {name: FLOWPLANE_OIDC_TRUST_UNVERIFIED, value: "on"}
  {{- end }}
  {{- with .oidc.requiredClaims }}
  - {name: FLOWPLANE_OIDC_REQUIRED_CLAIMS, value: {{ join ";" . | quote }}}
  {{- end }}
  {{- if .oidc.withCa }}
  - {name: FLOWPLANE_OIDC_CA_FILE, value: /etc/flowplane/oidc-ca.crt}
  {{- end }}
  {{- end }}
{{- end }}

{{/* A volume with only the files that those settings refer to. */}}
{{- define "flowplane.settingsVolume" -}}
{{- $values := .root.Values -}}
{{- $isReconciler := has .component (list "worker" "clock") -}}
- name: {{ .name | default "settings" }}
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ $values.secrets.existingSecret | quote }}
          items:
            {{- $keys := list "secret-key" "master-keys" "credential-pepper" "email-url" }}
            {{- if $values.secrets.withMetricsToken }}{{ $keys = append $keys "metrics-token" }}{{ end }}
            {{- range $keys }}
            - {key: {{ get ($values.secrets.secretKeys | default dict) (camelcase . | untitle) | default . | quote }}, path: {{ . }}}
            {{- end }}
      - secret:
          name: {{ get $values.database (printf "%sSecret" .role) | quote }}
          items:
            - {key: {{ get ($values.database.secretKeys | default dict) .role | default "url" | quote }}, path: database-url}
      - secret:
          name: {{ $values.broker.existingSecret | quote }}
          items:
            - {key: {{ ($values.broker.secretKeys).url | default "url" | quote }}, path: broker-url}
      {{- $oidc := ($values.signIn).oidc | default dict }}
      {{- if and $oidc.enabled (eq .component "web") }}
      - secret:
          name: {{ $oidc.existingSecret | default "flowplane-oidc" | quote }}
          items:
            - {key: {{ ($oidc.secretKeys).clientSecret | default "client-secret" | quote }}, path: oidc-client-secret}
            {{- if $oidc.withCa }}
            - {key: {{ ($oidc.secretKeys).ca | default "ca.crt" | quote }}, path: oidc-ca.crt}
            {{- end }}
      {{- end }}
      {{- if and (include "flowplane.usesProxy" .) $values.outboundProxy.existingSecret }}
      - secret:
          name: {{ $values.outboundProxy.existingSecret | quote }}
          items:
            - {key: {{ $values.outboundProxy.key | default "url" | quote }}, path: outbound-proxy}
      {{- end }}
      {{- if include "flowplane.usesStripe" . }}
      - secret:
          name: {{ $values.stripe.existingSecret | default "flowplane-stripe" | quote }}
          items:
            - {key: {{ ($values.stripe.secretKeys).secretKey | default "secret-key" | quote }}, path: stripe-secret-key}
            - {key: {{ ($values.stripe.secretKeys).webhookSecret | default "webhook-secret" | quote }}, path: stripe-webhook-secret}
      {{- end }}
      {{- $hasAuthorityKey := or $isReconciler (eq .component "backup") }}
      {{- if or $hasAuthorityKey (eq .component "web") }}
      - secret:
          name: {{ $values.authority.existingSecret | quote }}
          items:
            - {key: {{ ($values.authority.secretKeys).certificate | default "tls.crt" | quote }}, path: authority.crt}
      {{- end }}
      {{- if $hasAuthorityKey }}
            - {key: {{ ($values.authority.secretKeys).key | default "tls.key" | quote }}, path: authority.key}
      {{- end }}
      {{- if and $values.backupStore.regionsSecret (or $isReconciler (eq .component "web")) }}
      - secret:
          name: {{ and (not $isReconciler) $values.backupStore.webRegionsSecret | default $values.backupStore.regionsSecret | quote }}
          items:
            - {key: stores.yaml, path: stores.yaml}
      {{- end }}
      {{- if and $values.backupStore.enabled (not $values.backupStore.identity) (or $isReconciler (eq .component "web")) }}
      - secret:
          name: {{ and (not $isReconciler) $values.backupStore.webSecret | default $values.backupStore.existingSecret | quote }}
          items:
            - {key: {{ ($values.backupStore.secretKeys).accessKey | default "access-key" | quote }}, path: store-access-key}
            - {key: {{ ($values.backupStore.secretKeys).secretKey | default "secret-key" | quote }}, path: store-secret-key}
      {{- end }}
      {{- if or $isReconciler (eq .component "watch") }}
      - configMap:
          name: regions
          items:
            - {key: {{ printf "%s.yaml" $values.region.slug | quote }}, path: {{ printf "regions/%s.yaml" $values.region.slug | quote }}}
      {{- end }}
{{- end }}

{{/* Volumes of a long-running process: settings, the heartbeat file and scratch space for rendering charts. */}}
{{- define "flowplane.volumes" -}}
volumes:
  {{- include "flowplane.settingsVolume" . | nindent 2 }}
  - name: tmp
    emptyDir: {sizeLimit: 256Mi}
  {{- if ne .component "web" }}
  - name: run
    emptyDir: {medium: Memory, sizeLimit: 1Mi}
  {{- end }}
  {{- if and .root.Values.region.kubeconfigSecret (ne .component "web") }}
  - name: kubeconfigs
    secret:
      secretName: {{ .root.Values.region.kubeconfigSecret | quote }}
      defaultMode: 0440
  {{- end }}
  {{- if include "flowplane.usesMailbox" . }}
  - name: mailbox
    persistentVolumeClaim: {claimName: trial-mailbox}
  {{- end }}
  {{- include "shared.extraVolumes" .root | indent 2 }}
{{- end }}

{{- define "flowplane.mounts" -}}
volumeMounts:
  - {name: settings, mountPath: /etc/flowplane, readOnly: true}
  - {name: tmp, mountPath: /tmp}
  {{- if ne .component "web" }}
  - {name: run, mountPath: /run/flowplane}
  {{- end }}
  {{- if and .root.Values.region.kubeconfigSecret (ne .component "web") }}
  - {name: kubeconfigs, mountPath: /etc/kubeconfigs, readOnly: true}
  {{- end }}
  {{- if include "flowplane.usesMailbox" . }}
  - {name: mailbox, mountPath: /mailbox}
  {{- end }}
  {{- include "shared.extraVolumeMounts" .root | indent 2 }}
{{- end }}

{{/*
New pods wait until their migrations are applied, while old pods keep serving. After a failed migration, new code
therefore never runs against the old schema.
*/}}
{{- define "flowplane.waitForMigrations" -}}
initContainers:
  - name: wait-for-migrations
    image: {{ .image | quote }}
    imagePullPolicy: {{ .root.Values.image.pullPolicy }}
    workingDir: /srv/flowplane
    command: [/bin/sh, -c, "until python manage.py migrate --check >/dev/null; do sleep 5; done"]
    {{- include "flowplane.environment" . | nindent 4 }}
    {{- include "flowplane.mounts" . | nindent 4 }}
    {{- include "flowplane.resources" (get .root.Values .component) | nindent 4 }}
    {{- include "flowplane.containerSecurity" . | nindent 4 }}
{{- end }}

{{/*
These probes check progress: a process whose heartbeat is too old is restarted. The heartbeat continues while the
database, the broker or a region is down, so an outage never restarts all processes at once.
*/}}
{{- define "flowplane.heartbeatProbes" -}}
startupProbe:
  exec:
    command: [python, -I, /srv/flowplane/common/pulse.py, /run/flowplane/pulse, "60"]
  periodSeconds: 5
  timeoutSeconds: 5
  # The first check of the region records waits for unreachable regions.
  failureThreshold: 60
livenessProbe:
  exec:
    command: [python, -I, /srv/flowplane/common/pulse.py, /run/flowplane/pulse, {{ .seconds | quote }}]
  periodSeconds: 20
  timeoutSeconds: 10
  failureThreshold: 3
{{- end }}

{{/* A probe that passes while its container runs, for platforms that require probes where there is nothing to check. */}}
{{- define "flowplane.lenientProbe" -}}
{exec: {command: ["true"]}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 360}
{{- end }}
