# Scrape jobs for `trine agent --scrape-config-file` in a DaemonSet. docs/agent/metrics.md describes them.
#
# The agent keeps the role `pod` to its own node. Its service account must list and watch pods, and get nodes/metrics.
# Remove the same targets from the cluster's own jobs, or each is scraped twice.
global:
  scrape_interval: 30s

scrape_configs:
  # The kubelet's three pages have the labels that the dashboards and rules of kube-prometheus select by.
  - job_name: kubelet
    scheme: https
    authorization: &token
      credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token
    tls_config: &kubelet_tls
      ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
      # A kubelet signs its own certificate unless it has `serverTLSBootstrap`. Remove this line if yours have it.
      insecure_skip_verify: true
    kubernetes_sd_configs:
      - role: pod
    # Each pod knows the address of its node, so all pods lead to one target. The agent needs no right to read nodes.
    relabel_configs: &kubelet_labels
      - source_labels: [__meta_kubernetes_pod_host_ip]
        regex: .+
        action: keep
      - source_labels: [__meta_kubernetes_pod_host_ip]
        regex: ([0-9.]+)
        replacement: $1:10250
        target_label: __address__
      - source_labels: [__meta_kubernetes_pod_host_ip]
        regex: (.*:.*)
        replacement: "[$1]:10250"
        target_label: __address__
      - target_label: job
        replacement: kubelet
      - source_labels: [__meta_kubernetes_pod_node_name]
        target_label: instance
      - source_labels: [__meta_kubernetes_pod_node_name]
        target_label: node
      - source_labels: [__metrics_path__]
        target_label: metrics_path

  - job_name: cadvisor
    scheme: https
    metrics_path: /metrics/cadvisor
    # cAdvisor stamps its samples itself. Without this setting a deleted container would count for five more minutes.
    track_timestamps_staleness: true
    authorization: *token
    tls_config: *kubelet_tls
    kubernetes_sd_configs:
      - role: pod
    relabel_configs: *kubelet_labels

  - job_name: probes
    scheme: https
    metrics_path: /metrics/probes
    authorization: *token
    tls_config: *kubelet_tls
    kubernetes_sd_configs:
      - role: pod
    relabel_configs: *kubelet_labels

  # The node exporter's pod, as its Helm chart labels it. A node without one has no such target.
  - job_name: node-exporter
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
        regex: &node_exporter (prometheus-)?node-exporter;(http-)?metrics
        action: keep
      - source_labels: [__meta_kubernetes_pod_node_name]
        target_label: instance
      - source_labels: [__meta_kubernetes_pod_node_name]
        target_label: node

  # Pods with the annotation `prometheus.io/scrape: "true"`, and perhaps `port`, `path` and `scheme`.
  - job_name: kubernetes-pods
    kubernetes_sd_configs:
      - role: pod
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape, __meta_kubernetes_pod_phase]
        regex: true;Running
        action: keep
      # The job above has this target.
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
        regex: *node_exporter
        action: drop
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scheme]
        regex: (https?)
        target_label: __scheme__
      - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_path]
        regex: (.+)
        target_label: __metrics_path__
      - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        regex: ([0-9.]+);(\d+)
        replacement: $1:$2
        target_label: __address__
      - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        regex: ([^;]*:[^;]*);(\d+)
        replacement: "[$1]:$2"
        target_label: __address__
      - regex: __meta_kubernetes_pod_label_(.+)
        action: labelmap
      # A pod's own labels must not replace these.
      - target_label: job
        replacement: kubernetes-pods
      - source_labels: [__address__]
        target_label: instance
      - source_labels: [__meta_kubernetes_namespace]
        target_label: namespace
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: pod
      - source_labels: [__meta_kubernetes_pod_node_name]
        target_label: node
