{{- include "flowplane.validate" . -}}
{{- $image := include "shared.image" (dict "root" . "image" (.Values.web.image | default (include "flowplane.image" .))) -}}
{{- $service := .Values.service | default dict -}}
{{- $hasIPv6 := or (has "IPv6" ($service.ipFamilies | default list)) (hasSuffix "DualStack" ($service.ipFamilyPolicy | default "")) -}}
{{- $this := dict "root" . "component" "web" "role" "app" "account" "web" "image" $image "annotations" .Values.web.annotations -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  replicas: {{ int .Values.web.replicas }}
  {{- with .Values.web.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  # An old pod stops only after a new one is ready.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  template:
    metadata:
      {{- include "flowplane.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "flowplane.podCommon" $this | nindent 6 }}
      {{- $stopDelay := int (.Values.web.stopDelaySeconds | default 5) }}
      # The delay for new requests to stop arriving, 20 s for requests in progress, and a margin.
      terminationGracePeriodSeconds: {{ add $stopDelay 25 }}
      {{- include "flowplane.waitForMigrations" $this | nindent 6 }}
      containers:
        - name: web
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          workingDir: /srv/flowplane
          command:
            {{- if .Values.web.image }}
            # This image may be an older release that uses WSGI.
            - /bin/sh
            - -c
            - |
              if [ -e config/hypercorn.py ]; then
                export FLOWPLANE_TRUSTED_PROXIES="$TRUSTED_PROXIES"
                exec python -m hypercorn --config python:config.hypercorn "$@" config.asgi:application
              fi
              exec python -m hypercorn --workers 0 "$@" config.wsgi:application
            - web
            {{- else }}
            {{- list "python" "-m" "hypercorn" "--config" "python:config.hypercorn" "config.asgi:application" | toYaml | nindent 12 }}
            {{- end }}
            {{- list "--graceful-timeout" "20" "--bind" (ternary "[::]:8000" "0.0.0.0:8000" $hasIPv6) | toYaml | nindent 12 }}
          {{- include "flowplane.environment" $this | nindent 10 }}
          ports:
            - {name: http, containerPort: 8000, protocol: TCP}
          lifecycle:
            preStop:
              exec:
                command: [sleep, {{ quote $stopDelay }}]
          # /healthz runs on the normal request threads, so it shows that requests are served. /readyz covers the whole
          # installation, and a stuck engine must not take the console offline.
          startupProbe:
            httpGet: &healthz
              path: /healthz
              port: http
              httpHeaders:
                - {name: Host, value: {{ include "flowplane.hosts" . | splitList "," | first | quote }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            httpGet: *healthz
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          livenessProbe:
            httpGet: *healthz
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
          {{- include "flowplane.resources" .Values.web | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
          {{- include "flowplane.mounts" $this | nindent 10 }}
      {{- include "flowplane.volumes" $this | nindent 6 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "web" "annotations" $service.annotations) | nindent 2 }}
spec:
  {{- include "shared.fields" (omit $service "annotations") | indent 2 }}
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - {name: http, port: 80, targetPort: http, protocol: TCP}
