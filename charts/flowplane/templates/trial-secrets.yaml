{{- /*
The Secrets of a standalone trial. An existing one keeps its content, because the database is unusable without it.
`helm template` cannot see existing Secrets. They are immutable, so applying its output again fails and replaces no key.
*/ -}}
{{- if .Values.trial.standalone }}
{{- $values := .Values }}
{{- $namespace := .Release.Namespace }}
{{- $keys := $values.secrets.secretKeys }}
{{- $secrets := dict $values.secrets.existingSecret (dict
  $keys.secretKey (randAlphaNum 64)
  $keys.masterKeys (randBytes 32 | replace "+" "-" | replace "/" "_")
  $keys.credentialPepper (randAlphaNum 64)
  $keys.metricsToken (randAlphaNum 32)
  $keys.emailUrl "mailbox:///mailbox"
) }}
{{- range $role, $key := $values.database.secretKeys }}
{{- $url := printf "postgresql://flowplane_%s:%s@trial-postgres:5432/flowplane" $role (randAlphaNum 32) }}
{{- $secrets = merge $secrets (dict (get $values.database (print $role "Secret")) (dict $key $url)) }}
{{- end }}

{{- if lookup "v1" "PersistentVolumeClaim" $namespace "data-trial-postgres-0" }}
{{- range append (keys $secrets | sortAlpha) $values.authority.existingSecret }}
{{- if not (lookup "v1" "Secret" $namespace .) }}
{{- fail (printf "The Secret %s is missing, and a new one would not fit the trial's data. Restore it, or remove the trial as docs/start/kubernetes.md describes." .) }}
{{- end }}
{{- end }}
{{- end }}

{{- $url := printf "redis://:%s@trial-redis:6379/0" (randAlphaNum 32) }}
{{- $secrets = merge $secrets (dict $values.broker.existingSecret (dict $values.broker.secretKeys.url $url)) }}
{{- if ($values.trial.store).enabled }}
{{- $keys = $values.backupStore.secretKeys }}
{{- $secrets = merge $secrets (dict $values.backupStore.existingSecret (dict $keys.accessKey "flowplane" $keys.secretKey (randAlphaNum 40))) }}
{{- end }}

{{- $keys = $values.authority.secretKeys }}
{{- $authority := genCAWithKey "Flowplane trial" 3650 (genPrivateKey "ecdsa") }}
{{- with (lookup "v1" "Secret" $namespace $values.authority.existingSecret).data }}
{{- $authority = buildCustomCert (get . $keys.certificate) (get . $keys.key) }}
{{- end }}
{{- $secrets = merge $secrets (dict $values.authority.existingSecret (dict $keys.certificate $authority.Cert $keys.key $authority.Key)) }}
{{- /* macOS refuses a server's certificate that lasts longer. */}}
{{- $server := genSignedCertWithKey "localhost" (list "127.0.0.1") (list "localhost") 825 $authority (genPrivateKey "ecdsa") }}
{{- $_ := set $secrets "trial-certificate" (dict "localhost.pem" (print $server.Cert $server.Key)) }}

{{- range $name, $entries := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- /* The database's volume outlasts `helm uninstall` too. */}}
  {{- include "flowplane.metadata" (dict "root" $ "component" "trial" "name" $name "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
immutable: true
data:
  {{- with (lookup "v1" "Secret" $namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- range $key, $value := $entries }}
  {{ quote $key }}: {{ b64enc $value | quote }}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}
