# Three stores on Kubernetes. They expect NATS at nats://nats:4222, such as the chart nats/nats with a cluster of three makes, with the permissions of nats.conf.
#
#   kubectl create secret generic flotilla-tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt
#     (or a cert-manager Certificate, whose secret has the same keys)
#   kubectl apply -f kubernetes.yaml
#   kubectl exec flotilla-0 -- node /app/dist/tools/flotilla.js version
#
# The certificate is for *.flotilla.NAMESPACE.svc.cluster.local and flotilla-gateway.NAMESPACE.svc. It is read again at SIGHUP, or at the next restart.
#
# A rolling update takes one pod at a time, and the next when the last one is ready. More stores: scale up, and they join by themselves. Fewer: first
# `flotilla store decommission flotilla-3`, wait until it is done, then scale down.
#
# A store that has lost its volume does not start again under its name, and says so. docs/operations/failures.md has the way back, under "A lost volume on Kubernetes".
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
      servers: [nats://nats:4222]
      embedded: false
      user: flotilla
      password: change-me
    gateway:
      tls: { certFile: /etc/flotilla-tls/tls.crt, keyFile: /etc/flotilla-tls/tls.key }
      # `flotilla token new` makes a token and its hash. Nobody knows the token of this one.
      tokens:
        - { name: ops, role: admin, hash: 'sha256:5f2c1f4f0a7f5a3c2b9d8e7f60514233445566778899aabbccddeeff00112233' }
    observability:
      log: { format: json }
---
# Gives each store a name of its own; stores that are not ready yet have theirs too.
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
# Where clients go: any store that is ready.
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
# A quorum of three needs two.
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
  # The cluster is founded when a majority runs, so they must not wait for one another at the first start.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: flotilla }
  template:
    metadata:
      labels: { app.kubernetes.io/name: flotilla }
      # /metrics asks for a token of role read: observability/prometheus-kubernetes.yaml is a scrape job with one.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
        prometheus.io/scheme: https
        prometheus.io/path: /metrics
    spec:
      # 30 s is what an orderly stop takes at most, after the pause of preStop.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # Never two stores on one machine.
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
          image: flotilla:latest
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
            - name: FLOTILLA_GATEWAY__LISTEN
              value: $(POD_NAME).flotilla.$(POD_NAMESPACE).svc.cluster.local:8080
          ports:
            - { name: https, containerPort: 8080 }
          # A pod that is to end is taken out of its services at the same time as it is told, and it takes seconds until every node and load balancer knows. Until then it serves.
          lifecycle:
            preStop: { exec: { command: [sleep, "10"] } }
          # Up to five minutes for the log to be read at the start.
          startupProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 60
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
