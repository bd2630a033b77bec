{{- /*
A plain Job that new pods wait for. README.md explains why it is not a Helm hook. Its name contains a hash of its
content, because Jobs are immutable and each Flowplane release needs a new one.
*/ -}}
{{- $this := dict "root" . "component" "migration" "account" "migration" "annotations" .Values.migration.annotations -}}
{{- $region := .Values.region -}}
{{- $bootstrap := list "python" "manage.py" "bootstrap" "--kubernetes-region" $region.slug "--region-name" ($region.name | default $region.slug) "--region-domain" $region.domain -}}
{{- define "flowplane.migrationPod" -}}
{{- $ := .root -}}
{{- include "flowplane.podCommon" . }}
restartPolicy: Never
terminationGracePeriodSeconds: 30
initContainers:
  {{- if $.Values.trial.standalone }}
  # PostgreSQL's image may take minutes to arrive, and each failed attempt would double the Job's delay.
  - name: wait-for-database
    image: {{ include "flowplane.image" $ | quote }}
    imagePullPolicy: {{ $.Values.image.pullPolicy }}
    command: [/bin/sh, -c, "until pg_isready --host trial-postgres --username flowplane_owner; do sleep 2; done"]
    {{- include "flowplane.resources" $.Values.migration | nindent 4 }}
    {{- include "flowplane.containerSecurity" . | nindent 4 }}
  {{- end }}
  - name: migrate
    image: {{ include "flowplane.image" $ | quote }}
    imagePullPolicy: {{ $.Values.image.pullPolicy }}
    workingDir: /srv/flowplane
    command: [python, manage.py, migrate, --no-input]
    {{- include "flowplane.environment" . | nindent 4 }}
    volumeMounts:
      - {name: settings-owner, mountPath: /etc/flowplane, readOnly: true}
      - {name: tmp, mountPath: /tmp}
      {{- include "shared.extraVolumeMounts" $ | indent 6 }}
    {{- include "flowplane.resources" $.Values.migration | nindent 4 }}
    {{- include "flowplane.containerSecurity" . | nindent 4 }}
containers:
  - name: bootstrap
    image: {{ include "flowplane.image" $ | quote }}
    imagePullPolicy: {{ $.Values.image.pullPolicy }}
    workingDir: /srv/flowplane
    command: {{ .bootstrap | toJson }}
    {{- if $.Values.lenientProbes }}
    livenessProbe: {{ include "flowplane.lenientProbe" . }}
    readinessProbe: {{ include "flowplane.lenientProbe" . }}
    {{- end }}
    {{- include "flowplane.environment" . | nindent 4 }}
    volumeMounts:
      - {name: settings-system, mountPath: /etc/flowplane, readOnly: true}
      - {name: tmp, mountPath: /tmp}
      {{- include "shared.extraVolumeMounts" $ | indent 6 }}
    {{- include "flowplane.resources" $.Values.migration | nindent 4 }}
    {{- include "flowplane.containerSecurity" . | nindent 4 }}
volumes:
  {{- include "flowplane.settingsVolume" (merge (dict "name" "settings-owner" "role" "owner") .) | nindent 2 }}
  {{- include "flowplane.settingsVolume" (merge (dict "name" "settings-system" "role" "system") .) | nindent 2 }}
  - name: tmp
    emptyDir: {sizeLimit: 64Mi}
  {{- include "shared.extraVolumes" $ | indent 2 }}
{{- end -}}
{{- $_ := set $this "bootstrap" $bootstrap -}}
{{- $pod := include "flowplane.migrationPod" $this -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "flowplane.metadata" (merge (dict "name" (printf "migration-%s" (print (include "flowplane.podMetadata" $this) $pod | sha256sum | trunc 10))) $this) | nindent 2 }}
spec:
  # Allow retries: a migration fails after waiting 5 s for a lock, and the evaluation PostgreSQL may still be starting.
  backoffLimit: 10
  template:
    metadata:
      {{- include "flowplane.podMetadata" $this | nindent 6 }}
    spec:
      {{- $pod | nindent 6 }}
