{{- /* A single node gets no budget: it could only forbid all evictions, which blocks the draining of its machine. */ -}}
{{- if include "engine-cluster.isReplicated" . }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "engine") | nindent 2 }}
spec:
  maxUnavailable: 1
  # By default, two unready pods could not be evicted, and would block the draining of their machines.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "engine-cluster.selector" . | nindent 6 }}
{{- end }}
