{{- /* Each cell has its own majority, and so its own budget. A single node gets none: it could only forbid all evictions, which blocks the draining of its machine. */ -}}
{{- if include "engine-cluster.isReplicated" . }}
{{- range until (int (include "engine-cluster.cells" .)) }}
{{- with set (omit $ "Cell") "Cell" (add1 .) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "engine-cluster.cellName" .Cell }}
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "engine") | nindent 2 }}
spec:
  maxUnavailable: 1
  # By default, two unready pods could not be evicted, and would block the draining of their machines.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    {{- include "engine-cluster.cellPods" . | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
