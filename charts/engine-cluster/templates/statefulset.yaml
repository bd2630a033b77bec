apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "engine") | nindent 4 }}
spec:
  serviceName: engines
  replicas: {{ include "engine-cluster.replicas" . }}
  # With OrderedReady, a pod that is not ready would hold up the change that repairs it.
  podManagementPolicy: Parallel
  revisionHistoryLimit: 3
  updateStrategy:
    type: {{ .Values.updateStrategy }}
  # The volume outlives the pod and the StatefulSet; it goes with the namespace.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "engine-cluster.labels" (dict "root" . "component" "engine") | nindent 8 }}
      annotations:
        flowplane.dev/digest: {{ .Values.digest | quote }}
        flowplane.dev/release: {{ .Values.release.version | quote }}
        flowplane.dev/data-epoch: {{ .Values.dataEpoch | quote }}
        flowplane.dev/restore-from: {{ .Values.restoreFrom | default "" | quote }}
    spec:
      serviceAccountName: engine
      automountServiceAccountToken: false
      enableServiceLinks: false
      # As process 1 the node would ignore SIGTERM until it serves, for example while it fetches a backup.
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        runAsGroup: 1001
        fsGroup: 1001
        # Otherwise the kubelet walks over the whole volume at every start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      {{- with .Values.scheduling.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.scheduling.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.scheduling.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      containers:
        - name: engine
          image: {{ include "engine-cluster.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            {{- include "engine-cluster.environment" . | trim | nindent 12 }}
          ports:
            - name: grpc
              containerPort: 26500
              protocol: TCP
            - name: management
              containerPort: 9600
              protocol: TCP
          # No liveness probe: a node that fetches a backup does not answer, and a restart would make it begin again.
          readinessProbe:
            httpGet:
              path: /readyz
              port: management
              scheme: HTTP
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
            successThreshold: 1
          resources:
            requests:
              cpu: {{ include "engine-cluster.cores" .Values.size.cpuMillis | quote }}
              memory: {{ include "engine-cluster.mebibytes" .Values.size.memoryMiB | quote }}
            limits:
              memory: {{ include "engine-cluster.mebibytes" .Values.size.memoryMiB | quote }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          # Whole folders: the kubelet never updates a file that is mounted by subPath.
          volumeMounts:
            - name: data
              mountPath: /volume
            - name: tls
              mountPath: /tls
              readOnly: true
            - name: token-keys
              mountPath: /token-keys
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: {{ .Values.tls.existingSecret | default "engine-tls" | quote }}
            defaultMode: 288 # 0440
        - name: token-keys
          configMap:
            name: {{ .Values.tokenKeys.existingConfigMap | default "token-keys" | quote }}
            defaultMode: 292 # 0444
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
            storage: {{ include "engine-cluster.mebibytes" (include "engine-cluster.volumeMebibytes" .) | quote }}
