# The account may read the events of all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trine-events
  labels:
    app.kubernetes.io/name: trine
rules:
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trine-events
  labels:
    app.kubernetes.io/name: trine
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trine-events
subjects:
  - kind: ServiceAccount
    name: trine
