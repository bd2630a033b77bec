{{- $edge := .Values.edge -}}
# The pod's own name, and where metrics are scraped: also while the engine is not ready.
apiVersion: v1
kind: Service
metadata:
  name: engines
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "engine") | nindent 4 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "engine-cluster.selector" . | nindent 4 }}
  ports:
    - name: management
      port: 9600
      protocol: TCP
      targetPort: management
---
# Clients connect here.
apiVersion: v1
kind: Service
metadata:
  name: gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "gateway") | nindent 4 }}
  annotations:
    # Another choice makes this object another one, so that what the former one has left is looked for.
    flowplane.dev/options: edge={{ $edge.kind }},serviceMonitor={{ .Values.monitoring.serviceMonitor.enabled }}
    {{- if eq $edge.kind "loadBalancer" }}
    {{- with $edge.loadBalancer.annotations }}
    {{- tpl (toYaml .) $ | nindent 4 }}
    {{- end }}
    {{- end }}
spec:
  {{- if eq $edge.kind "loadBalancer" }}
  type: LoadBalancer
  externalTrafficPolicy: {{ $edge.loadBalancer.trafficPolicy }}
  {{- with $edge.loadBalancer.className }}
  loadBalancerClass: {{ . | quote }}
  {{- end }}
  {{- with $edge.loadBalancer.sourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- else if eq $edge.kind "nodePort" }}
  type: NodePort
  {{- else }}
  type: ClusterIP
  {{- end }}
  selector:
    {{- include "engine-cluster.selector" . | nindent 4 }}
  ports:
    - name: grpc
      port: 26500
      protocol: TCP
      targetPort: grpc
      {{- if and (eq $edge.kind "nodePort") $edge.nodePort.grpc }}
      nodePort: {{ int $edge.nodePort.grpc }}
      {{- end }}
