# Objects common to all tiers. Tests only use a cluster that has the marker.
apiVersion: v1
kind: ConfigMap
metadata: {name: $MARKER, namespace: kube-system}
data: {name: "$NAME", domain: "$DOMAIN"}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: testbed.flowplane.dev/folder
reclaimPolicy: Delete
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
