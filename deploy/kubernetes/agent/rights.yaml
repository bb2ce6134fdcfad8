# An account that may only read pods and the metrics of kubelets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: trine-agent
  labels:
    app.kubernetes.io/name: trine-agent
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trine-agent
  labels:
    app.kubernetes.io/name: trine-agent
rules:
  # Each agent asks only for the pods of its own machine, but Kubernetes has no narrower right.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # Kubelets ask for this right when they are scraped.
  - apiGroups: [""]
    resources: [nodes/metrics]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trine-agent
  labels:
    app.kubernetes.io/name: trine-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trine-agent
subjects:
  - kind: ServiceAccount
    name: trine-agent
