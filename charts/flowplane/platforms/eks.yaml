# Values for Amazon EKS with the AWS Load Balancer Controller. They have not been tried on that platform.
# Pass this file before your own values. docs/admin/kubernetes-platforms.md says what you must add.

ingress:
  enabled: true
  className: alb
  # The load balancer takes its certificate from AWS Certificate Manager.
  externalTls: true
  annotations:
    alb.ingress.kubernetes.io/listen-ports: '[{"HTTPS": 443}]'
    # The default target type needs a Service with a node port.
    alb.ingress.kubernetes.io/target-type: ip
    # The default path / refuses a request whose host is a pod's address.
    alb.ingress.kubernetes.io/healthcheck-path: /healthz

# A load balancer needs some time to register a new pod, and to drop an old one.
web: {minReadySeconds: 30, stopDelaySeconds: 30}

edge:
  minReadySeconds: 180
  stopDelaySeconds: 120
  # If you enable the edge, it gets a Network Load Balancer that connects directly to its pods.
  service:
    loadBalancerClass: service.k8s.aws/nlb
    annotations: {service.beta.kubernetes.io/aws-load-balancer-nlb-target-type: ip}

networkPolicy:
  # The VPC CNI sees the address of the Service `kubernetes`, which differs between Kubernetes clusters.
  kubernetesApi: {anyAddress: true, port: 443}
  # In EKS Auto Mode, the DNS server runs on each machine and not in a pod.
  dnsAnyAddress: true

region:
  values:
    scheduling: {keepSingleNodeInPlace: true}
    networkPolicy: {dnsAnyAddress: true}
