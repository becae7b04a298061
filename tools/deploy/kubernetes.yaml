# Three stores on Kubernetes. Requires a cluster of three NATS servers with the permissions from nats.conf, as the pods
# nats-0 to nats-2 of a headless service nats-headless. To encrypt their traffic, enable TLS for both clients and routes
# as nats.conf describes. Build the image from Containerfile, and load it on the nodes or add your registry to its name.
#
#   kubectl create secret generic flotilla-tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt
#     (or a cert-manager Certificate, whose secret has the same keys)
#   kubectl apply -f kubernetes.yaml
#   kubectl exec flotilla-0 -- node /app/dist/tools/flotilla.js version
#
# The certificate must cover *.flotilla.NAMESPACE.svc.cluster.local and flotilla-gateway.NAMESPACE.svc. It is reloaded
# on SIGHUP or restart. For `kubectl port-forward`, it must also cover localhost.
#
# A rolling update replaces one pod at a time and waits for readiness. After scaling up, new stores join automatically.
# Before scaling down, read docs/operations/kubernetes.md.
#
# A store that has lost its volume refuses to start under its old id. See docs/operations/failures.md.
apiVersion: v1
kind: Secret
metadata:
  name: flotilla
  labels: { app.kubernetes.io/name: flotilla }
stringData:
  flotilla.yaml: |
    cluster:
      id: production
      bootstrap: { stores: [flotilla-0, flotilla-1, flotilla-2], shards: 32 }
    store:
      dir: /var/lib/flotilla/data
    transport:
      # Listing the pods instead of their service lets each store choose a broker that reaches its peers.
      servers:
        - nats://nats-0.nats-headless:4222
        - nats://nats-1.nats-headless:4222
        - nats://nats-2.nats-headless:4222
      embedded: false
      user: flotilla
      password: change-me
    gateway:
      # Includes loopback, to which `kubectl port-forward` connects. With IPv6 pods, use '[::]:8080'.
      listen: 0.0.0.0:8080
      tls: { certFile: /etc/flotilla-tls/tls.crt, keyFile: /etc/flotilla-tls/tls.key }
      # Placeholder with no known token. Replace it with a hash from `flotilla token new`.
      tokens:
        - { name: ops, role: admin, hash: 'sha256:5f2c1f4f0a7f5a3c2b9d8e7f60514233445566778899aabbccddeeff00112233' }
    observability:
      log: { format: json }
---
# Headless service: gives each store a DNS name, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: flotilla
  labels: { app.kubernetes.io/name: flotilla }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: flotilla }
  ports:
    - { name: https, port: 8080, targetPort: https }
---
# Client service: routes to any ready store.
apiVersion: v1
kind: Service
metadata:
  name: flotilla-gateway
  labels: { app.kubernetes.io/name: flotilla }
spec:
  selector: { app.kubernetes.io/name: flotilla }
  ports:
    - { name: https, port: 443, targetPort: https }
---
# Keeps a quorum of two out of three stores.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flotilla
  labels: { app.kubernetes.io/name: flotilla }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flotilla
  labels: { app.kubernetes.io/name: flotilla }
spec:
  serviceName: flotilla
  replicas: 3
  # Bootstrap needs a majority, so the pods must start in parallel.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
  template:
    metadata:
      labels: { app.kubernetes.io/name: flotilla }
      # /metrics requires a token with the read role. See observability/prometheus-kubernetes.yaml.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
        prometheus.io/scheme: https
        prometheus.io/path: /metrics
    spec:
      # Covers the preStop pause and up to 30 s of graceful shutdown.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # Run at most one store per node.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: flotilla }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: flotilla }
      containers:
        - name: flotilla
          image: flotilla:0.9.0
          imagePullPolicy: IfNotPresent
          args: [start, -c, /etc/flotilla/flotilla.yaml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: FLOTILLA_STORE__ID, value: $(POD_NAME) }
            - { name: FLOTILLA_STORE__LABELS__HOST, value: $(NODE_NAME) }
            - name: FLOTILLA_GATEWAY__ADVERTISE
              value: $(POD_NAME).flotilla.$(POD_NAMESPACE).svc.cluster.local:8080
          ports:
            - { name: https, containerPort: 8080 }
          # Keep serving for a few seconds, until all nodes and load balancers have removed the terminating pod.
          lifecycle:
            preStop: { exec: { command: [sleep, "10"] } }
          # Allows six hours, because the repair of a corrupt RocksDB table copies all data and cannot resume.
          startupProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 4320
          livenessProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/flotilla }
            - { name: config, mountPath: /etc/flotilla, readOnly: true }
            - { name: tls, mountPath: /etc/flotilla-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          secret: { secretName: flotilla }
        - name: tls
          secret: { secretName: flotilla-tls }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
