apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: default-deny
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
  policyTypes:
  - Ingress
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: names
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
  policyTypes:
  - Egress
  egress:
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
      podSelector:
        matchExpressions:
        - key: k8s-app
          operator: In
          values:
          - kube-dns
          - coredns
          - node-local-dns
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: openshift-dns
    ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
  - to:
    - ipBlock:
        cidr: 169.254.20.10/32
    - ipBlock:
        cidr: 169.254.169.254/32
    - ipBlock:
        cidr: 169.254.10.0/24
    ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: web
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: web
  policyTypes:
  - Ingress
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: ingress
    ports:
    - port: 8000
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: status-clock
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - clock
  policyTypes:
  - Egress
  egress:
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: flowplane
          app.kubernetes.io/instance: north
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - web
    ports:
    - port: 8000
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: status-web
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - web
  policyTypes:
  - Ingress
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: flowplane
          app.kubernetes.io/instance: north
        matchExpressions:
        - key: app.kubernetes.io/component
          operator: In
          values:
          - clock
    ports:
    - port: 8000
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: database
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - web
      - worker
      - clock
      - watch
      - migration
  policyTypes:
  - Egress
  egress:
  - to:
    - ipBlock:
        cidr: 198.51.100.32/32
    ports:
    - port: 5432
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: broker
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - web
      - worker
      - clock
      - watch
  policyTypes:
  - Egress
  egress:
  - to:
    - ipBlock:
        cidr: 198.51.100.63/32
    ports:
    - port: 6379
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: outbound
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - web
      - clock
  policyTypes:
  - Egress
  egress:
  - to:
    - ipBlock:
        cidr: 0.0.0.0/0
        except:
        - 0.0.0.0/8
        - 10.0.0.0/8
        - 100.64.0.0/10
        - 127.0.0.0/8
        - 168.63.129.16/32
        - 169.254.0.0/16
        - 172.16.0.0/12
        - 192.0.0.0/24
        - 192.0.2.0/24
        - 192.88.99.0/24
        - 192.168.0.0/16
        - 198.18.0.0/15
        - 198.51.100.0/24
        - 203.0.113.0/24
        - 224.0.0.0/3
    - ipBlock:
        cidr: 2000::/3
        except:
        - 2001::/23
        - 2001:db8::/32
        - 2002::/16
        - 3fff::/20
    ports:
    - port: 443
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kubernetes-api
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - worker
      - clock
      - watch
  policyTypes:
  - Egress
  egress:
  - to:
    - ipBlock:
        cidr: 198.51.100.1/32
    ports:
    - port: 6443
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mail
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: network
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
    matchExpressions:
    - key: app.kubernetes.io/component
      operator: In
      values:
      - worker
      - clock
  policyTypes:
  - Egress
  egress:
  - to:
    - ipBlock:
        cidr: 198.51.100.25/32
    ports:
    - port: 587
      protocol: TCP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: web
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: web
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: web
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: worker
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: worker
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: worker
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: web
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: web
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: worker
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: worker
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: clock
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: clock
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: watch
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: watch
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: migration
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: migration
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: regions
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: regions
    app.kubernetes.io/managed-by: Helm
data:
  north.yaml: '{}

    '
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: web
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: web
  ports:
  - name: http
    port: 80
    targetPort: http
    protocol: TCP
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: worker
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flowplane
        app.kubernetes.io/instance: north
        app.kubernetes.io/component: worker
      annotations:
        checksum/region-values: 44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1001
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: worker
                  app.kubernetes.io/instance: north
                  app.kubernetes.io/name: flowplane
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: worker
            app.kubernetes.io/instance: north
            app.kubernetes.io/name: flowplane
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      terminationGracePeriodSeconds: 30
      initContainers:
      - name: wait-for-migrations
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - /bin/sh
        - -c
        - until python manage.py migrate --check >/dev/null; do sleep 5; done
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        - name: FLOWPLANE_REGION_VALUES_DIR
          value: /etc/flowplane/regions
        - name: FLOWPLANE_PULSE_FILE
          value: /run/flowplane/pulse
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: run
          mountPath: /run/flowplane
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
      containers:
      - name: worker
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - python
        - -m
        - celery
        - --quiet
        - -A
        - config.celery
        - worker
        - --pool
        - threads
        - --concurrency
        - '4'
        - --loglevel
        - INFO
        - --without-gossip
        - --without-mingle
        - --without-heartbeat
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        - name: FLOWPLANE_REGION_VALUES_DIR
          value: /etc/flowplane/regions
        - name: FLOWPLANE_PULSE_FILE
          value: /run/flowplane/pulse
        startupProbe:
          exec:
            command:
            - python
            - -I
            - /srv/flowplane/common/pulse.py
            - /run/flowplane/pulse
            - '60'
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          exec:
            command:
            - python
            - -I
            - /srv/flowplane/common/pulse.py
            - /run/flowplane/pulse
            - '60'
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: run
          mountPath: /run/flowplane
      volumes:
      - name: settings
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: flowplane
              items:
              - key: secret-key
                path: secret-key
              - key: master-keys
                path: master-keys
              - key: credential-pepper
                path: credential-pepper
              - key: email-url
                path: email-url
          - secret:
              name: flowplane-database-system
              items:
              - key: url
                path: database-url
          - secret:
              name: flowplane-broker
              items:
              - key: url
                path: broker-url
          - secret:
              name: flowplane-authority
              items:
              - key: tls.crt
                path: authority.crt
              - key: tls.key
                path: authority.key
          - configMap:
              name: regions
              items:
              - key: north.yaml
                path: regions/north.yaml
      - name: tmp
        emptyDir:
          sizeLimit: 256Mi
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: clock
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: clock
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: clock
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flowplane
        app.kubernetes.io/instance: north
        app.kubernetes.io/component: clock
      annotations:
        checksum/region-values: 44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      serviceAccountName: clock
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1001
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: clock
                  app.kubernetes.io/instance: north
                  app.kubernetes.io/name: flowplane
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: clock
            app.kubernetes.io/instance: north
            app.kubernetes.io/name: flowplane
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      terminationGracePeriodSeconds: 30
      initContainers:
      - name: wait-for-migrations
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - /bin/sh
        - -c
        - until python manage.py migrate --check >/dev/null; do sleep 5; done
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_STATUS_WEB_URL
          value: http://web
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        - name: FLOWPLANE_REGION_VALUES_DIR
          value: /etc/flowplane/regions
        - name: FLOWPLANE_PULSE_FILE
          value: /run/flowplane/pulse
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: run
          mountPath: /run/flowplane
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 50m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
      containers:
      - name: clock
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - python
        - manage.py
        - clock
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_STATUS_WEB_URL
          value: http://web
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        - name: FLOWPLANE_REGION_VALUES_DIR
          value: /etc/flowplane/regions
        - name: FLOWPLANE_PULSE_FILE
          value: /run/flowplane/pulse
        startupProbe:
          exec:
            command:
            - python
            - -I
            - /srv/flowplane/common/pulse.py
            - /run/flowplane/pulse
            - '60'
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          exec:
            command:
            - python
            - -I
            - /srv/flowplane/common/pulse.py
            - /run/flowplane/pulse
            - '300'
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 50m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: run
          mountPath: /run/flowplane
      volumes:
      - name: settings
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: flowplane
              items:
              - key: secret-key
                path: secret-key
              - key: master-keys
                path: master-keys
              - key: credential-pepper
                path: credential-pepper
              - key: email-url
                path: email-url
          - secret:
              name: flowplane-database-system
              items:
              - key: url
                path: database-url
          - secret:
              name: flowplane-broker
              items:
              - key: url
                path: broker-url
          - secret:
              name: flowplane-authority
              items:
              - key: tls.crt
                path: authority.crt
              - key: tls.key
                path: authority.key
          - configMap:
              name: regions
              items:
              - key: north.yaml
                path: regions/north.yaml
      - name: tmp
        emptyDir:
          sizeLimit: 256Mi
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: watch
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: watch
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: watch
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flowplane
        app.kubernetes.io/instance: north
        app.kubernetes.io/component: watch
      annotations:
        checksum/region-values: 44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      serviceAccountName: watch
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1001
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: watch
                  app.kubernetes.io/instance: north
                  app.kubernetes.io/name: flowplane
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: watch
            app.kubernetes.io/instance: north
            app.kubernetes.io/name: flowplane
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      terminationGracePeriodSeconds: 10
      initContainers:
      - name: wait-for-migrations
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - /bin/sh
        - -c
        - until python manage.py migrate --check >/dev/null; do sleep 5; done
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        - name: FLOWPLANE_REGION_VALUES_DIR
          value: /etc/flowplane/regions
        - name: FLOWPLANE_PULSE_FILE
          value: /run/flowplane/pulse
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: run
          mountPath: /run/flowplane
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 50m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
      containers:
      - name: watch
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - python
        - manage.py
        - watch
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        - name: FLOWPLANE_REGION_VALUES_DIR
          value: /etc/flowplane/regions
        - name: FLOWPLANE_PULSE_FILE
          value: /run/flowplane/pulse
        startupProbe:
          exec:
            command:
            - python
            - -I
            - /srv/flowplane/common/pulse.py
            - /run/flowplane/pulse
            - '60'
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          exec:
            command:
            - python
            - -I
            - /srv/flowplane/common/pulse.py
            - /run/flowplane/pulse
            - '60'
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 50m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: run
          mountPath: /run/flowplane
      volumes:
      - name: settings
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: flowplane
              items:
              - key: secret-key
                path: secret-key
              - key: master-keys
                path: master-keys
              - key: credential-pepper
                path: credential-pepper
              - key: email-url
                path: email-url
          - secret:
              name: flowplane-database-system
              items:
              - key: url
                path: database-url
          - secret:
              name: flowplane-broker
              items:
              - key: url
                path: broker-url
          - configMap:
              name: regions
              items:
              - key: north.yaml
                path: regions/north.yaml
      - name: tmp
        emptyDir:
          sizeLimit: 256Mi
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: web
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: flowplane
      app.kubernetes.io/instance: north
      app.kubernetes.io/component: web
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flowplane
        app.kubernetes.io/instance: north
        app.kubernetes.io/component: web
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      serviceAccountName: web
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1001
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: web
                  app.kubernetes.io/instance: north
                  app.kubernetes.io/name: flowplane
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: web
            app.kubernetes.io/instance: north
            app.kubernetes.io/name: flowplane
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      terminationGracePeriodSeconds: 30
      initContainers:
      - name: wait-for-migrations
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - /bin/sh
        - -c
        - until python manage.py migrate --check >/dev/null; do sleep 5; done
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_TRUSTED_PROXIES
          value: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 100m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
      containers:
      - name: web
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - python
        - -m
        - hypercorn
        - --config
        - python:config.hypercorn
        - config.asgi:application
        - --graceful-timeout
        - '20'
        - --bind
        - 0.0.0.0:8000
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_TRUSTED_PROXIES
          value: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        ports:
        - name: http
          containerPort: 8000
          protocol: TCP
        lifecycle:
          preStop:
            exec:
              command:
              - sleep
              - '5'
        startupProbe:
          httpGet: &id001
            path: /healthz
            port: http
            httpHeaders:
            - name: Host
              value: flowplane.example
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 60
        readinessProbe:
          httpGet: *id001
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 2
        livenessProbe:
          httpGet: *id001
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 100m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: settings
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: settings
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: flowplane
              items:
              - key: secret-key
                path: secret-key
              - key: master-keys
                path: master-keys
              - key: credential-pepper
                path: credential-pepper
              - key: email-url
                path: email-url
          - secret:
              name: flowplane-database-app
              items:
              - key: url
                path: database-url
          - secret:
              name: flowplane-broker
              items:
              - key: url
                path: broker-url
          - secret:
              name: flowplane-authority
              items:
              - key: tls.crt
                path: authority.crt
      - name: tmp
        emptyDir:
          sizeLimit: 256Mi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migration-aba6de96b5
  namespace: flowplane
  labels:
    app.kubernetes.io/name: flowplane
    app.kubernetes.io/instance: north
    app.kubernetes.io/component: migration
    app.kubernetes.io/managed-by: Helm
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flowplane
        app.kubernetes.io/instance: north
        app.kubernetes.io/component: migration
    spec:
      serviceAccountName: migration
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1001
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      restartPolicy: Never
      terminationGracePeriodSeconds: 30
      initContainers:
      - name: migrate
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - python
        - manage.py
        - migrate
        - --no-input
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        volumeMounts:
        - name: settings-owner
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 100m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
      containers:
      - name: bootstrap
        image: localhost/flowplane:dev
        imagePullPolicy: IfNotPresent
        workingDir: /srv/flowplane
        command:
        - python
        - manage.py
        - bootstrap
        - --kubernetes-region
        - north
        - --region-name
        - North
        - --region-domain
        - north.example
        env:
        - name: PYTHONUNBUFFERED
          value: '1'
        - name: PYTHONDONTWRITEBYTECODE
          value: '1'
        - name: HOME
          value: /tmp
        - name: FLOWPLANE_CREDENTIAL_PEPPER_FILE
          value: /etc/flowplane/credential-pepper
        - name: FLOWPLANE_EMAIL_URL_FILE
          value: /etc/flowplane/email-url
        - name: FLOWPLANE_MASTER_KEYS_FILE
          value: /etc/flowplane/master-keys
        - name: FLOWPLANE_SECRET_KEY_FILE
          value: /etc/flowplane/secret-key
        - name: FLOWPLANE_DATABASE_URL_FILE
          value: /etc/flowplane/database-url
        - name: FLOWPLANE_BROKER_URL_FILE
          value: /etc/flowplane/broker-url
        - name: FLOWPLANE_PUBLIC_URL
          value: https://flowplane.example
        - name: FLOWPLANE_API_URL
          value: https://api.flowplane.example:8443
        - name: FLOWPLANE_ALLOWED_HOSTS
          value: flowplane.example,api.flowplane.example
        - name: FLOWPLANE_EMAIL_FROM
          value: flowplane@flowplane.example
        - name: FLOWPLANE_UNDO_WINDOW_SECONDS
          value: '86400'
        - name: FLOWPLANE_BILLING_REVIEW_HOURS
          value: '72'
        - name: FLOWPLANE_BILLING_DUE_DAYS
          value: '14'
        - name: FLOWPLANE_TOKEN_LIFETIME_SECONDS
          value: '43200'
        - name: FLOWPLANE_MFA
          value: 'on'
        - name: FLOWPLANE_LOG_FORMAT
          value: json
        - name: FLOWPLANE_API_READS
          value: '600'
        - name: FLOWPLANE_API_WRITES
          value: '200'
        - name: FLOWPLANE_REGION_REQUESTS_PER_SECOND
          value: '50'
        - name: FLOWPLANE_FRONTEND_DIR
          value: /srv/flowplane
        - name: FLOWPLANE_HOME
          value: /nonexistent
        - name: FLOWPLANE_CACHE
          value: /nonexistent
        - name: FLOWPLANE_CA_CERT_FILE
          value: /etc/flowplane/authority.crt
        - name: FLOWPLANE_CA_KEY_FILE
          value: /etc/flowplane/authority.key
        - name: FLOWPLANE_ENGINE_IMAGE
          value: registry.example/engine
        - name: FLOWPLANE_EDGE_PORT
          value: '443'
        volumeMounts:
        - name: settings-system
          mountPath: /etc/flowplane
          readOnly: true
        - name: tmp
          mountPath: /tmp
        resources:
          limits:
            memory: 384Mi
          requests:
            cpu: 100m
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop:
            - ALL
      volumes:
      - name: settings-owner
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: flowplane
              items:
              - key: secret-key
                path: secret-key
              - key: master-keys
                path: master-keys
              - key: credential-pepper
                path: credential-pepper
              - key: email-url
                path: email-url
          - secret:
              name: flowplane-database-owner
              items:
              - key: url
                path: database-url
          - secret:
              name: flowplane-broker
              items:
              - key: url
                path: broker-url
      - name: settings-system
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: flowplane
              items:
              - key: secret-key
                path: secret-key
              - key: master-keys
                path: master-keys
              - key: credential-pepper
                path: credential-pepper
              - key: email-url
                path: email-url
          - secret:
              name: flowplane-database-system
              items:
              - key: url
                path: database-url
          - secret:
              name: flowplane-broker
              items:
              - key: url
                path: broker-url
      - name: tmp
        emptyDir:
          sizeLimit: 64Mi
