# Cluster DNS. It also resolves every name in the region's domain to the edge, as a public zone would.
apiVersion: v1
kind: ServiceAccount
metadata: {name: coredns, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "system:coredns"}
rules:
  - {apiGroups: [""], resources: [endpoints, services, pods, namespaces], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "system:coredns"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:coredns"}
subjects: [{kind: ServiceAccount, name: coredns, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    cluster.local:53 in-addr.arpa:53 ip6.arpa:53 {
        errors
        ready
        cache 2
        kubernetes cluster.local in-addr.arpa ip6.arpa {
            pods insecure
            ttl 2
        }
    }
    $DOMAIN:53 {
        errors
        template IN A {
            answer "{{ .Name }} 5 IN A $EDGE"
        }
        template ANY ANY {
            rcode NOERROR
        }
    }
    localhost:53 {
        errors
        template IN A {
            answer "{{ .Name }} 60 IN A 127.0.0.1"
        }
        template ANY ANY {
            rcode NOERROR
        }
    }
    .:53 {
        errors
        template ANY ANY {
            rcode NXDOMAIN
        }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: coredns, namespace: kube-system, labels: {k8s-app: kube-dns}}
spec:
  replicas: 1
  selector: {matchLabels: {k8s-app: kube-dns}}
  template:
    metadata: {labels: {k8s-app: kube-dns}}
    spec:
      serviceAccountName: coredns
      priorityClassName: system-cluster-critical
      dnsPolicy: Default
      terminationGracePeriodSeconds: 1
      containers:
        - name: coredns
          # A placeholder image. The binary is mounted from the node.
          image: $IMAGE
          imagePullPolicy: Never
          command: [/programs/box, coredns]
          args: [-conf, /etc/coredns/Corefile]
          resources: {requests: {cpu: 50m, memory: 70Mi}, limits: {memory: 300Mi}}
          ports:
            - {containerPort: 53, name: dns, protocol: UDP}
            - {containerPort: 53, name: dns-tcp, protocol: TCP}
          startupProbe: {httpGet: {path: /ready, port: 8181}, periodSeconds: 1, failureThreshold: 300}
          securityContext: {readOnlyRootFilesystem: true, runAsUser: 0}
          volumeMounts:
            - {name: programs, mountPath: /programs, readOnly: true}
            - {name: config, mountPath: /etc/coredns, readOnly: true}
      volumes:
        - {name: programs, hostPath: {path: "$PROGRAMS", type: Directory}}
        - {name: config, configMap: {name: coredns}}
---
apiVersion: v1
kind: Service
metadata: {name: kube-dns, namespace: kube-system, labels: {k8s-app: kube-dns}}
spec:
  selector: {k8s-app: kube-dns}
  clusterIP: "$NAME_SERVER"
  ports:
    - {name: dns, port: 53, protocol: UDP}
    - {name: dns-tcp, port: 53, protocol: TCP}
