# Written by `trine grafana`. A new run replaces this file.
apiVersion: 1
providers:
- name: trine
  folder: Trine
  type: file
  options:
    path: /etc/grafana/provisioning/dashboards/trine
