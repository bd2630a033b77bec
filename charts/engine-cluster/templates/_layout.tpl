{{/* "true" if the nodes replicate their log, otherwise empty. A cell that does not has exactly one node. */}}
{{- define "engine-cluster.isReplicated" -}}
{{- if gt (int .Values.size.replicationFactor) 1 }}true{{ end -}}
{{- end }}

{{/* The number of cells. Reused values from an earlier chart lack it. */}}
{{- define "engine-cluster.cells" -}}
{{ int .Values.size.cells | default 1 }}
{{- end }}

{{/* "true" if there are several cells, otherwise empty. */}}
{{- define "engine-cluster.hasCells" -}}
{{- if gt (int .Values.size.cells) 1 }}true{{ end -}}
{{- end }}

{{/* "true" if there are several nodes, which need a shared secret. Otherwise empty. */}}
{{- define "engine-cluster.hasPeers" -}}
{{ or (include "engine-cluster.isReplicated" .) (include "engine-cluster.hasCells" .) }}
{{- end }}

{{/* The name of the StatefulSet of the cell with this number. The first keeps the name that it had as the only one. */}}
{{- define "engine-cluster.cellName" -}}
engine{{ if gt (int .) 1 }}-cell{{ . }}{{ end }}
{{- end }}

{{/* The first number of partitions if there are more now, otherwise empty. */}}
{{- define "engine-cluster.messagePartitions" -}}
{{- with int .Values.size.messagePartitions }}{{ if ne . (int $.Values.size.partitions) }}{{ . }}{{ end }}{{ end -}}
{{- end }}

{{/* What an upgrade is checked against. Empty for one node with one partition. */}}
{{- define "engine-cluster.layout" -}}
{{- if or (include "engine-cluster.isReplicated" .) (gt (int .Values.size.partitions) 1) -}}
partitions={{ int .Values.size.partitions }},replicationFactor={{ int .Values.size.replicationFactor }}
{{- with include "engine-cluster.messagePartitions" . }},messagePartitions={{ . }}{{ end -}}
{{- if include "engine-cluster.hasCells" . }},cells={{ int .Values.size.cells }}{{ end -}}
{{- end -}}
{{- end }}

{{/* The names of the pods that run a log server, as a JSON list: those of `.Cell` if it is set, or else all. */}}
{{- define "engine-cluster.logPods" -}}
{{- $pods := list -}}
{{- $copies := int .Values.size.replicationFactor -}}
{{- range until (int (mul $copies (include "engine-cluster.cells" .))) -}}
{{- $cell := add1 (div . $copies) -}}
{{- if eq $cell ($.Cell | default $cell) -}}
{{- $pods = append $pods (printf "%s-%d" (include "engine-cluster.cellName" $cell) .) -}}
{{- end -}}
{{- end -}}
{{ toJson $pods }}
{{- end }}

{{/* Selects the pods of `.Cell`. It names them, because pods from before a growth have no label with their cell. */}}
{{- define "engine-cluster.cellPods" -}}
matchLabels:
  {{- include "engine-cluster.selector" . | nindent 2 }}
{{- if include "engine-cluster.hasCells" . }}
matchExpressions:
  - key: statefulset.kubernetes.io/pod-name
    operator: In
    values: {{ include "engine-cluster.logPods" . }}
{{- end }}
{{- end }}

{{/* The addresses of all cells' pods that run a log server, with this `port`, separated by commas. */}}
{{- define "engine-cluster.logAddresses" -}}
{{- $addresses := list -}}
{{- range include "engine-cluster.logPods" (omit .root "Cell") | fromJsonArray -}}
{{- $addresses = append $addresses (printf "%s.engines.%s.svc:%d" . $.root.Release.Namespace $.port) -}}
{{- end -}}
{{ join "," $addresses }}
{{- end }}

{{/* `scheduling` as fields of a pod, with the rules that keep the nodes of a replicated `.Cell` apart. */}}
{{- define "engine-cluster.scheduling" -}}
{{- $scheduling := deepCopy (.Values.scheduling | default dict) -}}
{{- $selector := include "engine-cluster.selector" . -}}
{{- if include "engine-cluster.isReplicated" . -}}
{{- $pods := include "engine-cluster.cellPods" . | fromYaml -}}
{{- $mode := $scheduling.antiAffinity | default "preferred" -}}
{{- if ne $mode "none" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods -}}
{{- $affinity := $scheduling.affinity | default dict -}}
{{- $apart := $affinity.podAntiAffinity | default dict -}}
{{- $field := print $mode "DuringSchedulingIgnoredDuringExecution" -}}
{{- $rule := ternary $term (dict "weight" 100 "podAffinityTerm" $term) (eq $mode "required") -}}
{{- $_ := set $apart $field (append (get $apart $field | default list) $rule) -}}
{{- $_ := set $scheduling "affinity" (set $affinity "podAntiAffinity" $apart) -}}
{{- end -}}
{{- /* Only log servers count: five pods can be spread evenly while one zone has two of the three log servers. */ -}}
{{- $names := dict "key" "statefulset.kubernetes.io/pod-name" "operator" "In" "values" (include "engine-cluster.logPods" . | fromJsonArray) -}}
{{- $logPods := merge (dict "matchExpressions" (list $names)) $pods -}}
{{- $zone := "topology.kubernetes.io/zone" -}}
{{- $constraints := $scheduling.topologySpreadConstraints | default list -}}
{{- $keys := list -}}
{{- range $constraints }}{{ $keys = append $keys .topologyKey }}{{ end -}}
{{- if not (has $zone $keys) -}}
{{- $constraints = append $constraints (dict "topologyKey" $zone "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") -}}
{{- end -}}
{{- range $constraints -}}
{{- if and (eq .topologyKey $zone) (not .labelSelector) }}{{ $_ := set . "labelSelector" $logPods }}{{ end -}}
{{- if not .labelSelector }}{{ $_ := set . "labelSelector" $pods }}{{ end -}}
{{- end -}}
{{- $_ := set $scheduling "topologySpreadConstraints" $constraints -}}
{{- end -}}
{{- include "shared.scheduling" (dict "scheduling" $scheduling "selector" $selector) -}}
{{- end }}

{{/* Rejects layouts that the engine cannot run. */}}
{{- define "engine-cluster.validateLayout" -}}
{{- $nodes := int .Values.size.brokers -}}
{{- $cells := int (include "engine-cluster.cells" .) -}}
{{- $copies := int .Values.size.replicationFactor -}}
{{- if not (has $copies (list 1 3 5)) -}}
{{- fail "size.replicationFactor: must be 1, 3 or 5. A write needs a majority, so an even number tolerates no further failure." -}}
{{- end -}}
{{- if gt (int .Values.size.partitions) 32 -}}
{{- fail "size.partitions: must be at most 32." -}}
{{- end -}}
{{- if gt $cells 1 }}{{ include "engine-cluster.validateCells" . }}{{ end -}}
{{- if ge (int .Values.newCells) $cells }}{{ fail "newCells: must be less than size.cells." }}{{ end -}}
{{- if lt $nodes $copies -}}
{{- fail (printf "size.brokers: must be at least %d, because each copy of the log needs its own node." $copies) -}}
{{- end -}}
{{- if and (eq $copies 1) (gt $nodes $cells) -}}
{{- fail "size.brokers: must be 1 without replication. Set size.replicationFactor to 3 for several nodes." -}}
{{- end -}}
{{- if and (eq $copies 1) (gt (int .Values.replicas) $cells) -}}
{{- fail "replicas: must be 0 or 1 without replication. A second pod would be a separate engine behind the same address." -}}
{{- end -}}
{{- if include "engine-cluster.layout" . -}}
{{- range $name, $version := dict "release.version" .Values.release.version "image.tag" .Values.image.tag -}}
{{- if regexMatch "^v?1\\.0\\.[0-9]" ($version | default "") -}}
{{- fail (printf "%s: %s runs only one node with one partition, and would ignore this layout. Use 1.1.0 or later." $name $version) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if gt (int .Values.size.messagePartitions) (int .Values.size.partitions) -}}
{{- fail "size.messagePartitions: must be at most size.partitions." -}}
{{- end -}}
{{- if and .Values.fromSingleNode (not (and .Values.requireData (gt $copies 1))) -}}
{{- fail "fromSingleNode: needs replication, and requireData, so that the new nodes do not start an empty log." -}}
{{- end -}}
{{- if or .Values.fromSingleNode (include "engine-cluster.messagePartitions" .) -}}
{{- if regexMatch "^1\\.[0-6]\\." .Values.release.version -}}
{{- fail "release.version: fromSingleNode and size.messagePartitions need 1.7.0 or later. Upgrade first." -}}
{{- end -}}
{{- end -}}
{{- with (.Values.clusterSecret).value -}}
{{- /* Not in the schema, whose error would repeat the secret. */ -}}
{{- if lt (len .) 32 }}{{ fail "clusterSecret.value: must have at least 32 characters." }}{{ end -}}
{{- end -}}
{{- end }}

{{- define "engine-cluster.validateCells" -}}
{{- $nodes := mul .Values.size.cells .Values.size.replicationFactor -}}
{{- if ne (int64 .Values.size.brokers) $nodes -}}
{{- fail (printf "size.brokers: must be %d, because each cell has one node for each copy of the log." $nodes) -}}
{{- end -}}
{{- if gt (int64 .Values.replicas) $nodes }}{{ fail "replicas: must be at most size.brokers with several cells." }}{{ end -}}
{{- if mod .Values.size.partitions .Values.size.cells -}}
{{- fail "size.partitions: must be a multiple of size.cells, because all cells are equal." -}}
{{- end -}}
{{- if regexMatch "^v?1\\.[0-7]\\." .Values.release.version -}}
{{- fail "release.version: size.cells needs 1.8.0 or later. Upgrade first." -}}
{{- end -}}
{{- if .Values.fromSingleNode }}{{ fail "fromSingleNode: must be false with several cells." }}{{ end -}}
{{- end }}

{{/* Rejects upgrades after which clients could reach two different engines. `lookup` finds nothing under `helm template`. */}}
{{- define "engine-cluster.protectLayout" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace "engine" -}}
{{- $layout := dig "metadata" "annotations" "flowplane.dev/layout" "partitions=1,replicationFactor=1" . -}}
{{- $live := $layout | replace "=" ": " | replace "," "\n" | fromYaml -}}
{{- $first := int ($live.messagePartitions | default $live.partitions) -}}
{{- if ne $first (int ($.Values.size.messagePartitions | default $.Values.size.partitions)) -}}
{{- fail (printf "size: this cluster was created with partitions=%d. Nothing was changed. It cannot have fewer, and more need size.messagePartitions=%d." $first $first) -}}
{{- end -}}
{{- $cells := int (include "engine-cluster.cells" $) -}}
{{- $liveCells := int $live.cells | default 1 -}}
{{- if lt $cells $liveCells -}}
{{- fail (printf "size.cells: this cluster has %d, and none can be removed. Nothing was changed." $liveCells) -}}
{{- end -}}
{{- $keepsPartitions := eq (div $.Values.size.partitions $cells) (div $live.partitions $liveCells) -}}
{{- if and (gt $cells 1) (or (not $keepsPartitions) (gt (int .spec.replicas) (int $live.replicationFactor))) -}}
{{- fail "size: with several cells, each must have the partitions and nodes that a cell has now. Nothing was changed." -}}
{{- end -}}
{{- if ne (int $live.replicationFactor) (int $.Values.size.replicationFactor) -}}
{{- $converts := and (eq (int $live.replicationFactor) 1) $.Values.fromSingleNode -}}
{{- /* Only the engine knows whether it is too late for that, and then it changes nothing. */ -}}
{{- $goesBack := and (not (include "engine-cluster.isReplicated" $)) (contains "FLOWPLANE_ENGINE_FROM_SINGLE_NODE" (toJson .spec.template.spec)) -}}
{{- if not (or $converts $goesBack) -}}
{{- fail (printf "size.replicationFactor: this cluster has %d. Nothing was changed. A single node gets more with fromSingleNode; otherwise restore a backup into a new cluster." (int $live.replicationFactor)) -}}
{{- end -}}
{{- if dig "status" "replicas" 0 . -}}
{{- fail "size.replicationFactor: all nodes must stop before it changes. Nothing was changed. Set replicas=0 first, and wait until the pods are gone." -}}
{{- end -}}
{{- end -}}
{{- if ne (first .spec.volumeClaimTemplates).spec.resources.requests.storage (include "shared.mebibytes" (include "engine-cluster.volumeMebibytes" $)) -}}
{{- fail "size.diskMiB: a StatefulSet's claim templates are immutable. Nothing was changed. The chart's README.md has the steps, under Growing. They also apply to storage.minimumMiB." -}}
{{- end -}}
{{- $timeline := dig "spec" "template" "metadata" "annotations" "flowplane.dev/data-epoch" "0" . -}}
{{- if and (include "engine-cluster.hasPeers" $) (ne $timeline $.Values.dataEpoch) (dig "status" "replicas" 0 .) -}}
{{- fail "dataEpoch: all nodes must stop before it changes. Nothing was changed. Set replicas=0 first, and wait until the pods are gone." -}}
{{- end -}}
{{- end -}}
{{- end }}
