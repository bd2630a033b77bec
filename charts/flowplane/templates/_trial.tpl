{{/* Not empty if the chart runs any server for an evaluation. */}}
{{- define "flowplane.hasTrialServers" -}}
{{- if or .Values.trial.postgres.enabled .Values.trial.redis.enabled (.Values.trial.store).enabled }}true{{ end -}}
{{- end }}

{{/* Not empty for the processes that share a standalone trial's mailbox. */}}
{{- define "flowplane.usesMailbox" -}}
{{- if and .root.Values.trial.standalone (has .component (list "web" "worker" "clock")) }}true{{ end -}}
{{- end }}

{{/* Only one machine can mount the mailbox's volume. */}}
{{- define "flowplane.besideMailbox" -}}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          {{- include "flowplane.componentPods" (dict "root" .root "components" (list "web" "worker" "clock")) | nindent 10 }}
{{- end }}

{{- define "flowplane.storeEndpoint" -}}
{{- if (.Values.trial.store).enabled -}}
http://trial-store.{{ .Release.Namespace }}.svc:9000
{{- else -}}
{{ .Values.backupStore.endpoint }}
{{- end -}}
{{- end }}

{{- define "flowplane.validateTrial" -}}
{{- $values := .Values -}}
{{- if ($values.trial.store).enabled -}}
{{- if not $values.trial.store.image -}}
{{- fail "trial.store: has no defaults with --reuse-values. Use --reset-then-reuse-values." -}}
{{- end -}}
{{- if or (not $values.backupStore.enabled) $values.backupStore.endpoint $values.backupStore.identity $values.region.kubeconfigSecret -}}
{{- fail "trial.store.enabled: needs backupStore.enabled, and cannot be combined with backupStore.endpoint, backupStore.identity or region.kubeconfigSecret." -}}
{{- end -}}
{{- end -}}
{{- if $values.trial.standalone -}}
{{- if not (and $values.trial.postgres.enabled $values.trial.redis.enabled ($values.edge).enabled) -}}
{{- fail "trial.standalone: needs trial.postgres, trial.redis and edge. Pass the chart's file trial.yaml, which enables them." -}}
{{- end -}}
{{- if or $values.ingress.enabled $values.httpRoute.enabled (ne $values.service.type "ClusterIP") -}}
{{- fail "trial.standalone: cannot be published with ingress, httpRoute or service.type, because every visitor could read the mailbox and reset any password. Follow docs/admin/install-kubernetes.md instead." -}}
{{- end -}}
{{- include "shared.validateExtras" (dict "values" $values "at" "" "volumes" (list "mailbox") "paths" (list "/mailbox")) -}}
{{- end -}}
{{- end }}
