{{- if (.Values.backup).enabled }}
{{- $backup := .Values.backup -}}
{{- $postgresImage := include "flowplane.postgresImage" . -}}
{{- $this := dict "root" . "component" "backup" "account" "migration" "role" "owner" "annotations" $backup.annotations -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      {{- include "flowplane.labelsAndAnnotations" (omit $this "annotations") | nindent 6 }}
    spec:
      backoffLimit: 3
      # A Job that cannot start, for example without its claim, would otherwise block all later backups.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          {{- include "flowplane.podMetadata" $this | nindent 10 }}
        spec:
          {{- include "flowplane.podCommon" $this | nindent 10 }}
          restartPolicy: Never
          terminationGracePeriodSeconds: 30
          {{- if $postgresImage }}
          initContainers:
            - name: postgres-programs
              image: {{ $postgresImage | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              command:
                - /bin/sh
                - -c
                - |
                  {{- .Files.Get "files/copy-postgres.sh" | trim | nindent 18 }}
                - copy-postgres
                - /run/postgres-programs
              volumeMounts:
                - {name: postgres-programs, mountPath: /run/postgres-programs}
              {{- include "flowplane.resources" $backup | nindent 14 }}
              {{- include "flowplane.containerSecurity" . | nindent 14 }}
          {{- end }}
          containers:
            - name: backup
              image: {{ include "flowplane.image" . | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              workingDir: /srv/flowplane
              command:
                - /bin/sh
                - -c
                - exec flowplane backup --to "/backups/`date -u +%Y%m%dT%H%M%SZ`.age" "$@"
                - backup
                {{- range $backup.recipients }}
                - --recipient={{ . }}
                {{- end }}
              {{- include "flowplane.environment" $this | nindent 14 }}
              {{- if $.Values.lenientProbes }}
              livenessProbe: {{ include "flowplane.lenientProbe" . }}
              readinessProbe: {{ include "flowplane.lenientProbe" . }}
              {{- end }}
              volumeMounts:
                - {name: settings, mountPath: /etc/flowplane, readOnly: true}
                - {name: tmp, mountPath: /tmp}
                - {name: backups, mountPath: /backups}
                {{- if $postgresImage }}
                - {name: postgres-programs, mountPath: /run/postgres-programs, readOnly: true}
                {{- end }}
                {{- include "shared.extraVolumeMounts" . | indent 16 }}
              {{- include "flowplane.resources" $backup | nindent 14 }}
              {{- include "flowplane.containerSecurity" . | nindent 14 }}
          volumes:
            {{- include "flowplane.settingsVolume" $this | nindent 12 }}
            - name: tmp
              emptyDir: {sizeLimit: 64Mi}
            - name: backups
              persistentVolumeClaim: {claimName: {{ $backup.existingClaim | quote }}}
            {{- if $postgresImage }}
            - name: postgres-programs
              emptyDir: {sizeLimit: 128Mi}
            {{- end }}
            {{- include "shared.extraVolumes" . | indent 12 }}
{{- end }}
