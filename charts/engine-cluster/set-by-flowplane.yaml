# Values that Flowplane sets for each cluster. A region's values may repeat what stands here, and nothing else.
# Edit the file in charts/engine-cluster; `python -m tests.charts.shared` copies it.
backupStore.basePath: ""
cluster: {}
dataEpoch: null
digest: null
managedBy: flowplane
namespace.create: false
release.version: null
replicas: null
requireData: null
restoreFrom: null
tls.certificate: null
tls.existingSecret: ""
tls.key: null
tokenKeys.existingConfigMap: ""
tokenKeys.jwks: null
