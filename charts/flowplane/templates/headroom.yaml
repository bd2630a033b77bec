{{- if and (include "flowplane.hasWaker" .) (.Values.waker).headroomPercent }}
{{- $class := printf "%s-headroom" (include "flowplane.clusterWide" .) }}
{{- $scheduling := pick ((.Values.region.values).scheduling | default dict) "nodeSelector" "tolerations" }}
{{- with (((.Values.region.values).scheduling).affinity).nodeAffinity }}{{ $_ := set $scheduling "affinity" (dict "nodeAffinity" .) }}{{ end }}
{{- /* A sleeper's volume ties it to its zone. */}}
{{- $zones := dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway" }}
{{- $scheduling = merge (dict "priorityClassName" $class "topologySpreadConstraints" (list $zones)) $scheduling }}
{{- $this := dict "root" . "component" "headroom" "account" "edge" "scheduling" $scheduling }}
# Any ordinary pod evicts these. The Cluster Autoscaler still adds machines for them, which it would not do below -10.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ $class }}
  {{- include "flowplane.labelsAndAnnotations" $this | nindent 2 }}
value: -5
preemptionPolicy: Never
description: Placeholders that keep room free for Flowplane's sleeping clusters.
---
# The waker sets the replicas.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "flowplane.selector" $this | nindent 6 }}
  template:
    metadata:
      {{- include "flowplane.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "flowplane.podCommon" $this | nindent 6 }}
      terminationGracePeriodSeconds: 0
      containers:
        - name: placeholder
          image: {{ include "shared.image" (dict "root" . "image" .Values.edge.image) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sleep, "2147483647"]
          {{- if .Values.lenientProbes }}
          {{- range list "readinessProbe" "livenessProbe" }}
          {{ . }}:
            exec: {command: [sleep, "0"]}
            periodSeconds: 60
            timeoutSeconds: 10
          {{- end }}
          {{- end }}
          {{- $size := dict "memoryMiB" .Values.waker.headroomPodMiB "cpuMillis" .Values.waker.headroomPodCpuMillis }}
          {{- with (((.Values.region.values).resources).limits).cpu }}{{ $_ := set $size "resources" (dict "limits" (dict "cpu" (include "shared.cores" $size.cpuMillis))) }}{{ end }}
          {{- include "flowplane.resources" $size | nindent 10 }}
          {{- include "flowplane.containerSecurity" $this | nindent 10 }}
{{- end }}
