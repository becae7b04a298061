# Scrape job for the stores of ../kubernetes.yaml. Add the job to scrape_configs, or this file to scrape_config_files.
# Mount a token with the read role and the CA certificate of flotilla-tls, and allow Prometheus to list pods.
#
# Each store is scraped under the DNS name in its certificate. The alert rules are in alerts.yaml.
scrape_configs:
  - job_name: flotilla
    scheme: https
    authorization:
      credentials_file: /etc/prometheus/flotilla/token
    tls_config:
      ca_file: /etc/prometheus/flotilla/ca.crt
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
        regex: flotilla;https
        action: keep
      - source_labels: [__meta_kubernetes_pod_name, __meta_kubernetes_namespace]
        regex: (.+);(.+)
        target_label: __address__
        replacement: $1.flotilla.$2.svc.cluster.local:8080
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: instance
