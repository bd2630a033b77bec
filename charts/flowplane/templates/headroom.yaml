{{- if include "flowplane.hasHeadroom" . }}
{{- $prefix := include "flowplane.clusterWide" . }}
{{- $scheduling := dict "priorityClassName" (printf "%s-headroom" $prefix) }}
{{- $this := dict "root" . "component" "headroom" "account" "edge" "scheduling" $scheduling }}
# Any ordinary pod evicts the pods of these classes. The Cluster Autoscaler still adds machines for them, which it would
# not do below -10.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ $prefix }}-headroom-largest
  {{- include "flowplane.labelsAndAnnotations" $this | nindent 2 }}
value: -4
preemptionPolicy: PreemptLowerPriority
description: Placeholders that keep room free for the largest of Flowplane's sleeping clusters in a zone.
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ $prefix }}-headroom
  {{- include "flowplane.labelsAndAnnotations" $this | nindent 2 }}
value: -5
preemptionPolicy: Never
description: Placeholders that keep room free for Flowplane's sleeping clusters.
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ $prefix }}-new-cluster
  {{- include "flowplane.labelsAndAnnotations" $this | nindent 2 }}
value: -6
preemptionPolicy: Never
description: Pods that find out whether a new cluster of Flowplane fits beside the room for sleeping clusters.
---
# The waker makes the placeholders from this, with the sleepers' sizes, zones and node selectors. It owns them, so that
# Kubernetes deletes them and their disks with it.
apiVersion: v1
kind: PodTemplate
metadata:
  {{- include "flowplane.metadata" $this | nindent 2 }}
template:
  metadata:
    {{- include "flowplane.podMetadata" $this | nindent 4 }}
  spec:
    {{- include "flowplane.podCommon" $this | nindent 4 }}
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
        {{- include "flowplane.resources" $size | nindent 8 }}
        {{- include "flowplane.containerSecurity" $this | nindent 8 }}
{{- end }}
