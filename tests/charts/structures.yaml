# Valid values for both charts, with each Kubernetes structure that they pass on.
image: {repository: "registry.example:5000/team/a_b"}
scheduling:
  tolerations:
    - {key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 5}
    - {operator: Exists, effect: ""}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: cores, operator: Gt, values: ["4"]}]}]
      preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 1, preference: {matchFields: [{key: metadata.name, operator: In, values: [a]}]}}
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: zone, namespaceSelector: {}, labelSelector: {matchLabels: {a: b}}, matchLabelKeys: [c]}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: zone}}]
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {a: b}}}
networkPolicy:
  dns: [{namespaceSelector: {}, podSelector: {matchExpressions: [{key: a, operator: Exists}]}}]
podSecurityContext:
  seLinuxOptions: {level: s0}
  seccompProfile: {type: Localhost, localhostProfile: a.json}
  appArmorProfile: {type: RuntimeDefault}
  sysctls: [{name: net.ipv4.tcp_keepalive_time, value: "60"}]
extraEnv:
  - {name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: B, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
extraVolumes:
  - {name: a, secret: {secretName: a, items: [{key: a, path: a, mode: 256}]}}
  - {name: b, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
  - {name: c, csi: {driver: a, readOnly: true, nodePublishSecretRef: {name: a}}}
  - {name: d, downwardAPI: {items: [{path: a, fieldRef: {fieldPath: metadata.labels}}]}}
  - {name: e, image: {reference: "a:1"}}
  - name: f
    projected:
      sources:
        - serviceAccountToken: {audience: a, expirationSeconds: 600, path: a}
        - configMap: {name: a, items: [{key: b, path: b}]}
