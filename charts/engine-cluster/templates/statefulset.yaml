{{- /* Each cell has a StatefulSet, because only pods with their own template can be spread as a group. */ -}}
{{- range until (int (include "engine-cluster.cells" .)) }}
{{- with set (omit $ "Cell") "Cell" (add1 .) }}
{{- $firstNode := mul (sub .Cell 1) .Values.size.replicationFactor }}
{{- $replicas := include "engine-cluster.replicas" . }}
{{- $podLabels := deepCopy (.Values.podLabels | default dict) }}
{{- if include "engine-cluster.hasCells" . }}
{{- $replicas = sub $replicas $firstNode | min .Values.size.replicationFactor | max 0 }}
{{- $_ := set $podLabels "flowplane.dev/cell" (toString .Cell) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "engine-cluster.cellName" .Cell }}
  namespace: {{ .Release.Namespace }}
  {{- $fixed := dict }}
  {{- with include "engine-cluster.layout" . }}{{ $_ := set $fixed "flowplane.dev/layout" . }}{{ end }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "engine" "annotations" $fixed) | nindent 2 }}
spec:
  serviceName: engines
  replicas: {{ $replicas }}
  {{- if $firstNode }}
  # A node takes its id from the end of its pod's name.
  ordinals:
    start: {{ $firstNode }}
  {{- end }}
  # With OrderedReady, a pod that is not ready would block the change that repairs it, and the nodes that it waits for.
  podManagementPolicy: Parallel
  revisionHistoryLimit: 3
  updateStrategy:
    type: {{ .Values.updateStrategy }}
  # A volume outlives its pod and the StatefulSet; it is deleted with the namespace.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
      {{- /* The first cell's selector is immutable. A StatefulSet never adopts a pod that has another's name. */}}
      {{- if $firstNode }}
      flowplane.dev/cell: {{ quote .Cell }}
      {{- end }}
  template:
    metadata:
      {{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
      {{- $mayMove := eq (toString (.Values.sleep).keepInPlace) "false" }}
      {{- if and (.Values.scheduling).keepSingleNodeInPlace (not $mayMove) (not (include "engine-cluster.isReplicated" .)) }}
      {{- $annotations = merge $annotations (dict "karpenter.sh/do-not-disrupt" "true" "cluster-autoscaler.kubernetes.io/safe-to-evict" "false") }}
      {{- end }}
      {{- range $name, $value := dict "digest" .Values.digest "release" .Values.release.version "data-epoch" .Values.dataEpoch "restore-from" .Values.restoreFrom }}
      {{- $_ := set $annotations (print "flowplane.dev/" $name) ($value | default "") }}
      {{- end }}
      {{- include "engine-cluster.metadata" (dict "root" . "component" "engine" "labels" $podLabels "annotations" $annotations) | nindent 6 }}
    spec:
      serviceAccountName: engine
      automountServiceAccountToken: false
      enableServiceLinks: false
      # As PID 1 the node would ignore SIGTERM during startup, for example while it downloads a backup.
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 30
      {{- include "shared.podSecurityContext" (dict "root" .) | nindent 6 }}
      {{- include "shared.pullSecrets" . | indent 6 }}
      {{- include "engine-cluster.scheduling" . | indent 6 }}
      containers:
        - name: engine
          image: {{ include "engine-cluster.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- include "shared.environment" (dict "root" . "own" (include "engine-cluster.environment" .)) | nindent 10 }}
          ports:
            - name: grpc
              containerPort: 26500
              protocol: TCP
            - name: management
              containerPort: 9600
              protocol: TCP
            {{- if include "engine-cluster.isReplicated" . }}
            - name: log
              containerPort: 4222
              protocol: TCP
            - name: log-routes
              containerPort: 6222
              protocol: TCP
            {{- end }}
            {{- if include "engine-cluster.hasCells" . }}
            - name: cell-links
              containerPort: 7222
              protocol: TCP
            {{- end }}
          {{- /* A node does not respond while it restores or converts its data, and a restart would repeat that. */}}
          {{- if .Values.lenientProbes }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: management
              scheme: HTTP
            periodSeconds: 60
            timeoutSeconds: 10
            failureThreshold: 1440
            successThreshold: 1
          {{- end }}
          readinessProbe:
            httpGet:
              {{- /* From release 1.9.0 on, a node that is short of memory or disk causes a ProbeWarning event. */}}
              path: /readyz{{ if not (regexMatch "^v?1\\.[0-8]\\.[0-9]" .Values.release.version) }}?warn=true{{ end }}
              port: management
              scheme: HTTP
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
            successThreshold: 1
          resources:
            requests:
              {{- $percent := (.Values.sleep).requestPercent | default 100 }}
              cpu: {{ include "shared.cores" (div (mul .Values.size.cpuMillis $percent) 100) | quote }}
              memory: {{ include "shared.mebibytes" (div (mul .Values.size.memoryMiB $percent) 100) | quote }}
            limits:
              {{- with ((.Values.resources).limits).cpu }}
              cpu: {{ include "shared.cores" (include "shared.millis" .) | quote }}
              {{- end }}
              memory: {{ include "shared.mebibytes" .Values.size.memoryMiB | quote }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          # Mount whole directories: the kubelet never updates a file that is mounted by subPath.
          volumeMounts:
            - name: data
              mountPath: /volume
            - name: tls
              mountPath: /tls
              readOnly: true
            - name: token-keys
              mountPath: /token-keys
              readOnly: true
            {{- if and .Values.backupStore.enabled .Values.backupStore.credentials }}
            - name: backup-store
              mountPath: /backup-store
              readOnly: true
            {{- end }}
            {{- if include "engine-cluster.mountsSealingKeys" . }}
            - name: sealing-keys
              mountPath: /sealing-keys
              readOnly: true
            {{- end }}
            {{- include "shared.extraVolumeMounts" . | indent 12 }}
      volumes:
        - name: tls
          secret:
            secretName: {{ .Values.tls.existingSecret | default "engine-tls" | quote }}
            defaultMode: 288 # 0440
        - name: token-keys
          configMap:
            name: {{ .Values.tokenKeys.existingConfigMap | default "token-keys" | quote }}
            defaultMode: 292 # 0444
        {{- if and .Values.backupStore.enabled .Values.backupStore.credentials }}
        - name: backup-store
          secret:
            secretName: backup-store
            defaultMode: 288 # 0440
        {{- end }}
        {{- if include "engine-cluster.mountsSealingKeys" . }}
        {{- $sealing := .Values.sealingKeys }}
        - name: sealing-keys
          secret:
            secretName: {{ $sealing.existingSecret | default "sealing-keys" | quote }}
            items:
              - key: {{ and $sealing.existingSecret $sealing.key | default "keys" | quote }}
                path: keys
            defaultMode: 288 # 0440
        {{- end }}
        {{- include "shared.extraVolumes" . | indent 8 }}
  # Claim templates are immutable, so they get no commonLabels.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "engine-cluster.labels" (dict "root" . "component" "engine") | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        volumeMode: Filesystem
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ include "shared.mebibytes" (include "engine-cluster.volumeMebibytes" .) | quote }}
{{- end }}
{{- end }}
