# One store of a three-store cluster, for the systemd unit and the container image. Per-store settings can also come
# from the environment: FLOTILLA_STORE__ID, FLOTILLA_GATEWAY__LISTEN, FLOTILLA_STORE__LABELS__HOST.
# Validate with: flotilla config validate flotilla.yaml
cluster:
  id: production
  bootstrap: { stores: [s1, s2, s3], shards: 32 }
store:
  id: s1
  dir: /var/lib/flotilla
  labels: { host: a, zone: z1 }
transport:
  servers: [nats://10.0.0.1:4222, nats://10.0.0.2:4222, nats://10.0.0.3:4222]
  embedded: false
  user: flotilla
  password: change-me
gateway:
  listen: 10.0.0.1:8080
  tls: { certFile: /etc/flotilla/tls.crt, keyFile: /etc/flotilla/tls.key }
  # Placeholder with no known token. Replace it with a hash from `flotilla token new`.
  tokens:
    - { name: ops, role: admin, hash: "sha256:5f2c1f4f0a7f5a3c2b9d8e7f60514233445566778899aabbccddeeff00112233" }
observability:
  log: { format: json }
