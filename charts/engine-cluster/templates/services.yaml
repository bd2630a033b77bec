{{- $edge := .Values.edge -}}
# Provides the pods' DNS names and the metrics endpoint, even while they are not ready: a node is only ready once it has
# found the others.
apiVersion: v1
kind: Service
metadata:
  name: engines
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "engine") | nindent 2 }}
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
    {{- if include "engine-cluster.isReplicated" . }}
    - name: log
      port: 4222
      protocol: TCP
      targetPort: log
    - name: log-routes
      port: 6222
      protocol: TCP
      targetPort: log-routes
    {{- end }}
    {{- if include "engine-cluster.hasCells" . }}
    - name: cell-links
      port: 7222
      protocol: TCP
      targetPort: 7222
    {{- end }}
---
# Clients connect here.
apiVersion: v1
kind: Service
metadata:
  name: gateway
  namespace: {{ .Release.Namespace }}
  {{- /* Changing an option changes this object, which makes Flowplane look for objects left by the previous option. */}}
  {{- $annotations := dict "flowplane.dev/options" (printf "edge=%s,serviceMonitor=%t" $edge.kind .Values.monitoring.serviceMonitor.enabled) }}
  {{- if eq $edge.kind "loadBalancer" }}
  {{- range $name, $value := $edge.loadBalancer.annotations }}{{ $_ := set $annotations $name (tpl $value $) }}{{ end }}
  {{- end }}
  {{- $annotations = merge $annotations ((.Values.service).annotations | default dict) }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "gateway" "annotations" $annotations) | nindent 2 }}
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
