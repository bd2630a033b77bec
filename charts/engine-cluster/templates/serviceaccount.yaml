# The engine never calls the Kubernetes API, so this account has no permissions and its token is not mounted.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: engine
  namespace: {{ .Release.Namespace }}
  {{- include "engine-cluster.metadata" (dict "root" . "component" "account" "annotations" (.Values.serviceAccount).annotations) | nindent 2 }}
automountServiceAccountToken: false
