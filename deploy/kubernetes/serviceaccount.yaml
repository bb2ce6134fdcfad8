# An account that may only list the pods behind the Services of this namespace, with their zones, and read its StatefulSet.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [trine]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: trine
subjects:
  - kind: ServiceAccount
    name: trine
