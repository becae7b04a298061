# Nightly backups, retained for two weeks. Put the volume on different storage from the stores.
# Install with: kubectl apply -f kubernetes-backup.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: flotilla-backups
  labels: { app.kubernetes.io/name: flotilla-backup }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 100Gi } }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: flotilla-backup
  labels: { app.kubernetes.io/name: flotilla-backup }
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Six hours. Without a deadline, a job that hangs would prevent all later backups.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels: { app.kubernetes.io/name: flotilla-backup }
        spec:
          # A killed backup resumes at a restart 30 to 60 seconds later, when its lease has expired.
          restartPolicy: OnFailure
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: flotilla:0.9.0
              imagePullPolicy: IfNotPresent
              # With --report, `flotilla status` and the alerts notice a missed night.
              args: [backup, /backups, --keep, "14", --report, 1d]
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                # The host name must be in the certificate that kubernetes.yaml prescribes.
                - { name: FLOTILLA_ENDPOINT, value: "https://flotilla-gateway.$(NAMESPACE).svc:443" }
                - { name: FLOTILLA_CA, value: /etc/flotilla-tls/ca.crt }
                # From `flotilla token create backup --role write`. Without --report, the role read suffices.
                - name: FLOTILLA_TOKEN
                  valueFrom: { secretKeyRef: { name: flotilla-backup, key: token } }
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: tls, mountPath: /etc/flotilla-tls, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: flotilla-backups }
            # The CA that signed the gateways' certificate.
            - name: tls
              secret: { secretName: flotilla-tls, items: [{ key: ca.crt, path: ca.crt }] }
