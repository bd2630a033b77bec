{{- /* The quota covers one pod, its volume, the retained volumes and the extras in `quota`. */ -}}
{{- $quota := .Values.quota | default dict -}}
{{- $memory := include "shared.mebibytes" (add .Values.size.memoryMiB $quota.extraMemoryMiB) -}}
{{- $retained := .Values.storage.retained | default dict -}}
{{- $volume := add (include "engine-cluster.volumeMebibytes" .) $quota.extraDiskMiB -}}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "limits") | nindent 2 }}
spec:
  hard:
    pods: "1"
    requests.cpu: {{ include "shared.cores" (add .Values.size.cpuMillis $quota.extraCpuMillis) | quote }}
    requests.memory: {{ $memory | quote }}
    limits.memory: {{ $memory | quote }}
    persistentvolumeclaims: {{ add1 $retained.claims | quote }}
    requests.storage: {{ include "shared.mebibytes" (add $volume $retained.mebibytes) | quote }}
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
        memory: {{ $memory | quote }}
    # The API server also applies this to every change of a retained claim, which may be the larger one.
    - type: PersistentVolumeClaim
      max:
        storage: {{ include "shared.mebibytes" (max $volume $retained.mebibytes) | quote }}
