{{- if (.Values.trial.store).enabled }}
{{- $store := .Values.trial.store }}
{{- $this := dict "root" . "component" "trial-store" "account" "trial" "user" 999 }}
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - {name: s3, port: 9000, targetPort: s3, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  replicas: 1
  serviceName: trial-store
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
        - name: rclone
          image: {{ include "shared.image" (dict "root" . "image" $store.image) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, /scripts/store.sh, {{ .Values.backupStore.bucket | quote }}]
          env:
            - {name: HOME, value: /tmp}
          ports:
            - {name: s3, containerPort: 9000, protocol: TCP}
          readinessProbe:
            tcpSocket:
              port: s3
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          {{- if .Values.lenientProbes }}
          livenessProbe: {{ include "flowplane.lenientProbe" . }}
          {{- end }}
          {{- include "flowplane.resources" $store | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: key, mountPath: /etc/trial, readOnly: true}
            - {name: scripts, mountPath: /scripts, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: scripts
          configMap:
            name: trial
        - name: key
          secret:
            secretName: {{ .Values.backupStore.existingSecret | quote }}
            defaultMode: 0440
            items:
              - {key: {{ .Values.backupStore.secretKeys.accessKey | quote }}, path: access-key}
              - {key: {{ .Values.backupStore.secretKeys.secretKey | quote }}, path: secret-key}
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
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
            storage: {{ include "shared.mebibytes" $store.storageMiB | quote }}
{{- end }}
