# At most one pod may be evicted at a time, as by `kubectl drain`. This limits evictions only: updates and scaling end pods
# regardless of it, so each pod waits until the others can do without it.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: trine
