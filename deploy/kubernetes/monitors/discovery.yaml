# The account may find targets and monitors in all namespaces, and read the metrics of Kubernetes itself.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trine-monitors
  labels:
    app.kubernetes.io/name: trine
rules:
  - apiGroups: [""]
    resources: [endpoints, namespaces, nodes, pods, services]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors, probes, prometheuses, prometheusrules, scrapeconfigs, servicemonitors]
    verbs: [list, watch]
  # Kubelets ask for this right when they are scraped.
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
  # The API server, the scheduler, the controller manager and kube-rbac-proxy ask for this one.
  - nonResourceURLs: [/metrics, /metrics/slis]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trine-monitors
  labels:
    app.kubernetes.io/name: trine
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trine-monitors
subjects:
  - kind: ServiceAccount
    name: trine
