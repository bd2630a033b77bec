# The engine asks Kubernetes for nothing: an account without rights, and no token of it in any pod.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "account" "annotations" (.Values.serviceAccount).annotations) | nindent 2 }}
automountServiceAccountToken: false
