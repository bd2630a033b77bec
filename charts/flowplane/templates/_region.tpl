{{/*
The first region's values for the engine's chart. As a subchart would, it inherits the global ones. The engines' network
policies also get the pods of this release that engines talk to.
*/}}
{{- define "flowplane.regionValues" -}}
{{- $values := deepCopy (.Values.region.values | default dict) -}}
{{- range $name, $value := pick (.Values.global | default dict) "imageRegistry" "imagePullSecrets" -}}
{{- $own := $values.global | default dict -}}
{{- if and $value (not (hasKey $own $name)) }}{{ $_ := set $values "global" (set $own $name $value) }}{{ end -}}
{{- end -}}
{{- if (.Values.edge).enabled -}}
{{- $policy := $values.networkPolicy | default dict -}}
{{- $edge := include "flowplane.peer" (dict "root" . "component" "edge") | fromJson -}}
{{- $_ := set $values "networkPolicy" (set $policy "clientsFrom" (append ($policy.clientsFrom | default list) $edge)) -}}
{{- end -}}
{{- if include "flowplane.hasWaker" . -}}
{{- $values = merge $values (dict "sleep" (dict "wakerNamespace" .Release.Namespace)) -}}
{{- end -}}
{{- if (.Values.trial.store).enabled -}}
{{- $store := include "flowplane.peer" (dict "root" . "component" "trial-store") | fromJson -}}
{{- $values = merge $values (dict "backupStore" (dict "network" (dict "peers" (list $store) "port" 9000))) -}}
{{- end -}}
{{- if .Values.trial.standalone -}}
{{- /* The API's address is on the person's own machine, which no pod can reach. */ -}}
{{- $auth := dict "tokenUrl" (printf "http://web.%s.svc/oauth/token" .Release.Namespace) -}}
{{- $web := include "flowplane.peer" (dict "root" . "component" "web") | fromJson -}}
{{- $values = merge $values (dict "auth" $auth "networkPolicy" (dict "tokenEndpoint" (dict "peers" (list $web) "port" 8000))) -}}
{{- end -}}
{{ toYaml $values }}
{{- end }}

{{/* Rejects values at install time that the engine chart would only reject when a customer creates a cluster. */}}
{{- define "flowplane.validateRegion" -}}
{{- $values := include "flowplane.regionValues" . | fromYaml -}}
{{- range $path, $allowed := .Files.Get "set-by-flowplane.yaml" | fromYaml -}}
{{- $names := splitList "." $path -}}
{{- $group := $values -}}
{{- range initial $names }}{{ $group = get $group . | default dict }}{{ end -}}
{{- if and (hasKey $group (last $names)) (not (has (toJson (get $group (last $names))) (list "null" (toJson $allowed)))) -}}
{{- fail (printf "region.values.%s: Flowplane sets this for each cluster. Remove it." $path) -}}
{{- end -}}
{{- end -}}
{{- $store := $values.backupStore | default dict -}}
{{- if not (hasKey $store "enabled") -}}
{{- $_ := set $values "backupStore" (set $store "enabled" .Values.backupStore.enabled) -}}
{{- end -}}
{{- include "shared.validateEngine" (dict "values" $values "at" "region.values.") -}}
{{- include "flowplane.refuseOwnSecrets" (dict "root" . "field" "" "part" (pick $values "outboundProxy" "caBundle" "extraEnv" "extraEnvFrom" "extraVolumes")) -}}
{{- end }}

{{/* Secrets that engine pods refer to are copied to every tenant namespace. From Flowplane's own, allow only certificates. */}}
{{- define "flowplane.refuseOwnSecrets" -}}
{{- $v := .root.Values -}}
{{- if and .part (has .field (list "outboundProxy" "caBundle" "secret" "secretRef" "secretKeyRef" "nodePublishSecretRef")) -}}
{{- $own := compact (list $v.secrets.existingSecret $v.database.ownerSecret $v.database.appSecret $v.database.systemSecret $v.broker.existingSecret $v.authority.existingSecret (($v.signIn).oidc).existingSecret ($v.stripe).existingSecret $v.region.kubeconfigSecret $v.backupStore.regionsSecret $v.backupStore.webRegionsSecret) -}}
{{- $name := .part.secretName | default .part.existingSecret | default .part.name -}}
{{- $certificates := list "ca.crt" (($v.authority.secretKeys).certificate | default "tls.crt") -}}
{{- range .part.items | default (list .part) -}}
{{- if and (has $name $own) (not (has (.key | default (ternary "ca.crt" "" (eq $.field "caBundle"))) $certificates)) -}}
{{- fail (printf "region.values: Flowplane's own Secret %s would be copied to every engine. Select only its certificate entry, or use another Secret." $name) -}}
{{- end -}}
{{- end -}}
{{- else if or (kindIs "map" .part) (kindIs "slice" .part) -}}
{{- range $field, $part := .part }}{{ include "flowplane.refuseOwnSecrets" (dict "root" $.root "field" $field "part" $part) }}{{ end -}}
{{- end -}}
{{- end }}
