{{- /* The quota covers each pod with its volume, the retained volumes and the extras in `quota`. */ -}}
{{- $quota := .Values.quota | default dict -}}
{{- $inUse := $quota.inUse | default dict -}}
{{- $pods := max .Values.size.brokers (include "engine-cluster.replicas" .) -}}
{{- $cpu := add (max .Values.size.cpuMillis $inUse.cpuMillis) $quota.extraCpuMillis -}}
{{- $memory := add (max .Values.size.memoryMiB $inUse.memoryMiB) $quota.extraMemoryMiB -}}
{{- $retained := .Values.storage.retained | default dict -}}
{{- $volume := add (max (include "engine-cluster.volumeMebibytes" .) $inUse.volumeMiB) $quota.extraDiskMiB -}}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "limits") | nindent 2 }}
spec:
  hard:
    pods: {{ $pods | quote }}
    requests.cpu: {{ include "shared.cores" (mul $pods $cpu) | quote }}
    requests.memory: {{ include "shared.mebibytes" (mul $pods $memory) | quote }}
    limits.memory: {{ include "shared.mebibytes" (mul $pods $memory) | quote }}
    persistentvolumeclaims: {{ add $pods $retained.claims | quote }}
    requests.storage: {{ include "shared.mebibytes" (add (mul $pods $volume) $retained.mebibytes) | quote }}
    services.loadbalancers: {{ ternary "1" "0" (eq .Values.edge.kind "loadBalancer") | quote }}
    {{- if not (has .Values.edge.kind (list "loadBalancer" "nodePort")) }}
    services.nodeports: "0"
    {{- end }}
---
apiVersion: v1
kind: LimitRange
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "limits") | nindent 2 }}
spec:
  limits:
    # Without defaults, the quota would reject a container that specifies no resources.
    - type: Container
      default:
        memory: 64Mi
      defaultRequest:
        cpu: 10m
        memory: 64Mi
      max:
        memory: {{ include "shared.mebibytes" $memory | quote }}
    # The API server also applies this to every change of a retained claim, which may be the larger one.
    - type: PersistentVolumeClaim
      max:
        storage: {{ include "shared.mebibytes" (max $volume $retained.mebibytes) | quote }}
