{{- $root := . -}}
{{- $concurrency := int .Values.worker.concurrency | toString -}}
{{- $worker := list "python" "-m" "celery" "--quiet" "-A" "config.celery" "worker" "--pool" "threads" "--concurrency" $concurrency "--loglevel" "INFO" "--without-gossip" "--without-mingle" "--without-heartbeat" -}}
{{- $kinds := list
  (dict "component" "worker" "command" $worker "seconds" "60" "grace" 30)
  (dict "component" "clock" "command" (list "python" "manage.py" "clock") "seconds" "300" "grace" 30)
  (dict "component" "watch" "command" (list "python" "manage.py" "watch") "seconds" "60" "grace" 10)
-}}
{{- range $kinds }}
{{- $this := merge . (dict "root" $root "role" "system" "account" .component "image" (include "flowplane.image" $root) "token" (eq (include "flowplane.runsEngines" $root) "yes")) }}
{{- $size := get $root.Values .component }}
{{- $_ := set $this "annotations" $size.annotations }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  {{- if eq .component "watch" }}
  # Only one watch process may run, so the old one stops first. Meanwhile the clock process detects changes, more
  # slowly.
  replicas: 1
  strategy:
    type: Recreate
  {{- else }}
  replicas: {{ int $size.replicas }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  {{- end }}
  selector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  template:
    metadata:
      {{- include "flowplane.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "flowplane.podCommon" $this | nindent 6 }}
      # On SIGTERM the process finishes its current work. Another takes over the rest once the 20 s lease expires.
      terminationGracePeriodSeconds: {{ .grace }}
      {{- include "flowplane.waitForMigrations" $this | nindent 6 }}
      containers:
        - name: {{ .component }}
          image: {{ $this.image | quote }}
          imagePullPolicy: {{ $root.Values.image.pullPolicy }}
          workingDir: /srv/flowplane
          command: {{ .command | toJson }}
          {{- include "flowplane.environment" $this | nindent 10 }}
          {{- include "flowplane.heartbeatProbes" . | nindent 10 }}
          {{- if $.Values.lenientProbes }}
          readinessProbe: {{ include "flowplane.lenientProbe" . }}
          {{- end }}
          {{- include "flowplane.resources" $size | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
          {{- include "flowplane.mounts" $this | nindent 10 }}
      {{- include "flowplane.volumes" $this | nindent 6 }}
{{- end }}
