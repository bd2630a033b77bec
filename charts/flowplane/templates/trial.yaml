{{- $root := . -}}
{{- if include "flowplane.hasTrialServers" . }}
# Startup scripts for the evaluation servers.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "trial") | nindent 2 }}
data:
  {{- range $name := list "postgres" "redis" "store" }}
  {{- if dig $name "enabled" false $root.Values.trial }}
  {{ $name }}.sh: |
    {{- $root.Files.Get (printf "files/trial-%s.sh" $name) | nindent 4 }}
  {{- end }}
  {{- end }}
{{- end }}
{{- if .Values.trial.postgres.enabled }}
{{- $this := dict "root" . "component" "trial-postgres" "account" "trial" "user" 999 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - {name: postgres, port: 5432, targetPort: postgres, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  replicas: 1
  serviceName: trial-postgres
  selector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  template:
    metadata:
      {{- include "flowplane.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "flowplane.podCommon" $this | nindent 6 }}
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: roles
          image: {{ include "flowplane.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [cp, /srv/flowplane/config/sql/roles.sql, /roles/roles.sql]
          volumeMounts:
            - {name: roles, mountPath: /roles}
          {{- include "flowplane.resources" (dict "memoryMiB" 32 "resources" .Values.trial.postgres.resources) | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
      containers:
        - name: postgres
          image: {{ include "shared.image" (dict "root" . "image" .Values.trial.postgres.image) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [bash, /scripts/postgres.sh]
          ports:
            - {name: postgres, containerPort: 5432, protocol: TCP}
          # SIGINT closes open sessions. On SIGTERM, PostgreSQL would wait forever for Flowplane to close them.
          lifecycle:
            preStop:
              exec:
                command: [bash, -c, "kill -INT 1; sleep 2"]
          startupProbe:
            exec: &listening
              command: [bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/5432']
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 90
          readinessProbe:
            exec: *listening
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          {{- if $.Values.lenientProbes }}
          livenessProbe: {{ include "flowplane.lenientProbe" . }}
          {{- end }}
          {{- include "flowplane.resources" .Values.trial.postgres | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: roles, mountPath: /roles, readOnly: true}
            - {name: addresses, mountPath: /etc/trial, readOnly: true}
            - {name: scripts, mountPath: /scripts, readOnly: true}
            - {name: run, mountPath: /run/postgresql}
            - {name: shared, mountPath: /dev/shm}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: roles
          emptyDir: {sizeLimit: 1Mi}
        - name: run
          emptyDir: {sizeLimit: 1Mi}
        - name: shared
          emptyDir: {medium: Memory, sizeLimit: 64Mi}
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
        - name: scripts
          configMap:
            name: trial
        - name: addresses
          projected:
            defaultMode: 0440
            sources:
              {{- range $role := list "owner" "app" "system" }}
              - secret:
                  name: {{ get $root.Values.database (printf "%sSecret" $role) | quote }}
                  items:
                    - {key: {{ get ($root.Values.database.secretKeys | default dict) $role | default "url" | quote }}, path: {{ $role }}}
              {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "flowplane.selector" $this | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ include "shared.mebibytes" .Values.trial.postgres.storageMiB | quote }}
{{- end }}
{{- if .Values.trial.redis.enabled }}
{{- $this := dict "root" . "component" "trial-redis" "account" "trial" "user" 999 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  replicas: 1
  serviceName: trial-redis
  selector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  template:
    metadata:
      {{- include "flowplane.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "flowplane.podCommon" $this | nindent 6 }}
      terminationGracePeriodSeconds: 10
      containers:
        - name: redis
          image: {{ include "shared.image" (dict "root" . "image" .Values.trial.redis.image) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [bash, /scripts/redis.sh]
          ports:
            - {name: redis, containerPort: 6379, protocol: TCP}
          readinessProbe:
            tcpSocket:
              port: redis
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          {{- if $.Values.lenientProbes }}
          livenessProbe: {{ include "flowplane.lenientProbe" . }}
          {{- end }}
          {{- include "flowplane.resources" .Values.trial.redis | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
          volumeMounts:
            - {name: address, mountPath: /etc/trial, readOnly: true}
            - {name: scripts, mountPath: /scripts, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: scripts
          configMap:
            name: trial
        - name: address
          secret:
            secretName: {{ .Values.broker.existingSecret | quote }}
            defaultMode: 0440
            items:
              - {key: {{ (.Values.broker.secretKeys).url | default "url" | quote }}, path: url}
        - name: tmp
          emptyDir: {sizeLimit: 16Mi}
{{- end }}
