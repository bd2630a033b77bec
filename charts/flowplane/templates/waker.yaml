{{- if include "flowplane.hasWaker" . }}
{{- if not (hasKey .Values.waker "replicas") }}
{{- fail "waker: has no defaults with --reuse-values. Use --reset-then-reuse-values." }}
{{- end }}
{{- $waker := .Values.waker }}
{{- $this := dict "root" . "component" "waker" "account" "waker" "token" true }}
{{- $connections := mul (include "flowplane.edgeConnections" .Values.edge) .Values.edge.replicas }}
# It has its own pods, so that neither its crash nor a new image of Flowplane restarts the edge.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  replicas: {{ int $waker.replicas }}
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
      containers:
        - name: waker
          image: {{ include "flowplane.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [python3, -P, -m, provisioning.backends.kubernetes.waker]
          args:
            - --namespace={{ .Release.Namespace }}
            # All pods together hold a quarter of the edge's connections, as far as their memory allows.
            - --max-held={{ div $connections (mul 4 $waker.replicas) | min (mul 32 $waker.memoryMiB) | max 1 }}
            - --headroom-percent={{ int $waker.headroomPercent }}
            - --headroom-pod-mib={{ int $waker.headroomPodMiB }}
            - --headroom-pod-cpu-millis={{ int $waker.headroomPodCpuMillis }}
            - --headroom-disk-mib={{ include "flowplane.headroomDiskMiB" . }}
          ports:
            - {name: edge, containerPort: 1080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          readinessProbe:
            tcpSocket: {port: edge}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /metrics, port: metrics}
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 5
          {{- include "flowplane.resources" $waker | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - {name: edge, port: 1080, targetPort: edge, protocol: TCP}
    - {name: metrics, port: 9090, targetPort: metrics, protocol: TCP}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "network" "name" "waker") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - {{ include "flowplane.peer" (dict "root" . "component" "edge") }}
      ports:
        - {port: 1080, protocol: TCP}
    {{- with .Values.networkPolicy.metricsFrom }}
    - from: {{ toJson . }}
      ports:
        - {port: 9090, protocol: TCP}
    {{- end }}
{{- end }}
{{- end }}
