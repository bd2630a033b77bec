{{- if .Values.trial.standalone }}
# The worker and clock processes write mails to this volume, and the web process shows them at /mailbox.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "flowplane.metadata" (dict "root" . "component" "trial-mailbox") | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      # Some kinds of disk cannot be smaller.
      storage: 4Gi
{{- end }}
