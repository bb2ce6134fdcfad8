# The account may read the Secrets and ConfigMaps that monitors name, but cannot list them. The right is bound in
# Trine's own namespace only. Bind it in each other namespace whose monitors need it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trine-monitor-secrets
  labels:
    app.kubernetes.io/name: trine
rules:
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trine-monitor-secrets
  labels:
    app.kubernetes.io/name: trine
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trine-monitor-secrets
subjects:
  - kind: ServiceAccount
    name: trine
