# Values that Flowplane sets for each cluster. A region may set these keys only to the values shown here.
# Edit the file in charts/engine-cluster; `python -m tests.charts.shared` copies it.
archiveIntervalSeconds: null
backupStore.basePath: ""
cluster: {}
clusterSecret.existingSecret: ""
clusterSecret.value: ""
dataEpoch: null
digest: null
fromSingleNode: null
managedBy: flowplane
namespace.create: false
quota.inUse: null
release.version: null
replicas: null
requireData: null
restoreFrom: null
sealingKeys.existingSecret: ""
sealingKeys.value: ""
size.brokers: 1
size.messagePartitions: 0
size.partitions: 1
size.replicationFactor: 1
tls.certificate: null
tls.existingSecret: ""
tls.key: null
tokenKeys.existingConfigMap: ""
tokenKeys.jwks: null
