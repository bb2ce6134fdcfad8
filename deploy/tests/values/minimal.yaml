# One node and agents for logs, with each optional object turned off.
replicaCount: 1
persistence: {storageClassName: "-"}
tls: {existingSecret: clients, allowPlain: true}
networkPolicy: {enabled: false}
podDisruptionBudget: {enabled: false}
serviceAccount: {create: false}
rbac: {create: false}
agent: {enabled: true, serviceAccountToken: true, metrics: {enabled: false}}
grafana: {datasources: {enabled: false}, dashboards: {enabled: false}}
prometheus: {object: monitoring/k8s}
