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
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        runAsGroup: 1001
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: flowplane
            app.kubernetes.io/instance: north
            app.kubernetes.io/component: worker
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
        - name: FLOWPLANE_KUBECONFIG_DIR
          value: /etc/kubeconfigs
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
        - name: kubeconfigs
          mountPath: /etc/kubeconfigs
          readOnly: true
        resources:
          requests:
            cpu: 100m
            memory: 512Mi
          limits:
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
        - name: FLOWPLANE_KUBECONFIG_DIR
          value: /etc/kubeconfigs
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
          requests:
            cpu: 100m
            memory: 512Mi
          limits:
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
        - name: kubeconfigs
          mountPath: /etc/kubeconfigs
          readOnly: true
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
      - name: kubeconfigs
        secret:
          secretName: kubeconfigs
          defaultMode: 288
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
    spec:
      serviceAccountName: clock
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        runAsGroup: 1001
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: flowplane
            app.kubernetes.io/instance: north
            app.kubernetes.io/component: clock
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
        - name: FLOWPLANE_KUBECONFIG_DIR
          value: /etc/kubeconfigs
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
        - name: kubeconfigs
          mountPath: /etc/kubeconfigs
          readOnly: true
        resources:
          requests:
            cpu: 50m
            memory: 384Mi
          limits:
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
        - name: FLOWPLANE_KUBECONFIG_DIR
          value: /etc/kubeconfigs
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
          requests:
            cpu: 50m
            memory: 384Mi
          limits:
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
        - name: kubeconfigs
          mountPath: /etc/kubeconfigs
          readOnly: true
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
      - name: kubeconfigs
        secret:
          secretName: kubeconfigs
          defaultMode: 288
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
    spec:
      serviceAccountName: watch
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        runAsGroup: 1001
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: flowplane
            app.kubernetes.io/instance: north
            app.kubernetes.io/component: watch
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
        - name: FLOWPLANE_KUBECONFIG_DIR
          value: /etc/kubeconfigs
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
        - name: kubeconfigs
          mountPath: /etc/kubeconfigs
          readOnly: true
        resources:
          requests:
            cpu: 50m
            memory: 384Mi
          limits:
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
        - name: FLOWPLANE_KUBECONFIG_DIR
          value: /etc/kubeconfigs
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
          requests:
            cpu: 50m
            memory: 384Mi
          limits:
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
        - name: kubeconfigs
          mountPath: /etc/kubeconfigs
          readOnly: true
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
      - name: kubeconfigs
        secret:
          secretName: kubeconfigs
          defaultMode: 288
