{{- if (.Values.edge).enabled }}
{{- $edge := .Values.edge }}
{{- $connections := int (include "flowplane.edgeConnections" $edge) }}
{{- $isStandalone := .Values.trial.standalone }}
{{- $configuration := .Files.Get "files/edge.cfg" }}
{{- if $isStandalone }}{{ $configuration = print $configuration "\n" (.Files.Get "files/trial-edge.cfg") }}{{ end }}
{{- $this := dict "root" . "component" "edge" "account" "edge" "configuration" $configuration }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
data:
  haproxy.cfg: |
    {{- $configuration | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "edge" "annotations" $edge.annotations) | nindent 2 }}
spec:
  replicas: {{ int $edge.replicas }}
  {{- with $edge.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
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
      {{- $stopDelay := int ($edge.stopDelaySeconds | default 10) }}
      # The delay for new connections to stop arriving, 15 s for requests in progress, and a margin.
      terminationGracePeriodSeconds: {{ add $stopDelay 20 }}
      containers:
        - name: haproxy
          image: {{ include "shared.image" (dict "root" . "image" $edge.image) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [haproxy, -W, -db, -f, /etc/edge/haproxy.cfg]
          env:
            - {name: EDGE_PORT, value: "26500"}
            - {name: CLUSTER_DOMAIN, value: {{ $edge.clusterDomain | quote }}}
            - {name: MAX_CONNECTIONS, value: {{ $connections | quote }}}
            - {name: CLUSTER_CONNECTIONS, value: {{ int ($edge.maxConnectionsPerCluster | default 2000) | quote }}}
            - {name: TOTAL_CONNECTIONS, value: {{ add $connections 700 | quote }}}
            {{- if include "flowplane.hasWaker" . }}
            - {name: WAKER, value: "waker.{{ .Release.Namespace }}.svc.{{ $edge.clusterDomain }}:1080"}
            {{- end }}
          ports:
            - {name: clients, containerPort: 26500, protocol: TCP}
            - {name: internal, containerPort: 26501, protocol: TCP}
            - {name: health, containerPort: 8404, protocol: TCP}
          lifecycle:
            preStop:
              exec:
                command: [sleep, {{ quote $stopDelay }}]
          readinessProbe:
            httpGet: {path: /, port: health}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          livenessProbe:
            httpGet: {path: /, port: health}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 3
          {{- include "flowplane.resources" $edge | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
          volumeMounts:
            - {name: configuration, mountPath: /etc/edge, readOnly: true}
            {{- if $isStandalone }}
            - {name: certificate, mountPath: /etc/trial, readOnly: true}
            {{- end }}
      volumes:
        - name: configuration
          configMap:
            name: edge
        {{- if $isStandalone }}
        - name: certificate
          secret:
            secretName: trial-certificate
            defaultMode: 0440
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "edge" "annotations" $edge.service.annotations) | nindent 2 }}
spec:
  {{- include "shared.fields" (omit $edge.service "annotations") | indent 2 }}
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - name: clients
      port: {{ int .Values.region.edgePort }}
      targetPort: clients
      protocol: TCP
      {{- if eq $edge.service.type "NodePort" }}
      nodePort: {{ int .Values.region.edgePort }}
      {{- end }}
---
# No load balancer may publish these ports.
apiVersion: v1
kind: Service
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "edge" "name" "edge-internal") | nindent 2 }}
spec:
  selector:
    {{- include "flowplane.selector" $this | nindent 4 }}
  ports:
    - {name: internal, port: 26501, targetPort: internal, protocol: TCP}
    - {name: health, port: 8404, targetPort: health, protocol: TCP}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "network" "name" "edge") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  policyTypes: [Ingress, Egress]
  # Clients may come from anywhere, because each engine checks their tokens.
  ingress:
    - ports:
        - {port: 26500, protocol: TCP}
    - from:
        {{- range list "web" "worker" "clock" }}
        - {{ include "flowplane.peer" (dict "root" $ "component" .) }}
        {{- end }}
      ports:
        - {port: 26501, protocol: TCP}
    - from:
        - {{ include "flowplane.peer" (dict "root" . "component" "clock") }}
        {{- range .Values.networkPolicy.metricsFrom }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {port: 8404, protocol: TCP}
  egress:
    - to:
        - {{ include "flowplane.enginePeer" . }}
      ports:
        - {port: 26500, protocol: TCP}
{{- end }}
{{- end }}
