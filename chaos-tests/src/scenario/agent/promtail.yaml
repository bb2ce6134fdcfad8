# The labels of Promtail's chart. Only the containers with the name `cri` write in the runtime's format.
scrape_configs:
  - job_name: pods
    kubernetes_sd_configs:
      - role: pod
        kubeconfig_file: "@API@"
    relabel_configs:
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
      - {source_labels: [__meta_kubernetes_pod_container_name], target_label: container}
      - {source_labels: [__meta_kubernetes_pod_node_name], target_label: node_name}
      - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], target_label: app}
      - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], target_label: instance}
      - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], target_label: component}
      - {source_labels: [namespace, app], separator: /, target_label: job}
      - source_labels: [__meta_kubernetes_pod_uid, container]
        separator: /
        replacement: "@PODS@/*$1/*.log"
        target_label: __path__
    pipeline_stages:
      - match:
          selector: '{container="cri"}'
          stages:
            - cri: {}
