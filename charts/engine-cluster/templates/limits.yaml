{{- /* The namespace has room for one pod, its volume and the retained volumes, and for nothing else. */ -}}
{{- $memory := include "engine-cluster.mebibytes" .Values.size.memoryMiB -}}
{{- $retained := .Values.storage.retained | default dict -}}
{{- $volume := int64 (include "engine-cluster.volumeMebibytes" .) -}}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "limits") | nindent 4 }}
spec:
  hard:
    pods: "1"
    requests.cpu: {{ include "engine-cluster.cores" .Values.size.cpuMillis | quote }}
    requests.memory: {{ $memory | quote }}
    limits.memory: {{ $memory | quote }}
    persistentvolumeclaims: {{ add1 $retained.claims | quote }}
    requests.storage: {{ include "engine-cluster.mebibytes" (add $volume $retained.mebibytes) | quote }}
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
  labels:
    {{- include "engine-cluster.labels" (dict "root" . "component" "limits") | nindent 4 }}
spec:
  limits:
    # The quota would refuse a container that names no resources.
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
        storage: {{ include "engine-cluster.mebibytes" (max $volume $retained.mebibytes) | quote }}
