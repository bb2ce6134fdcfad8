# Only Trine's pods reach the ports between nodes: 7070 (TCP) and 7071 (UDP). All other ports stay open for every client. Restrict
# them in a policy of your own, because Kubernetes adds up what all policies allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: trine
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 1
          endPort: 7069
        - port: 7071
          endPort: 65535
        - protocol: UDP
          port: 1
          endPort: 7070
        - protocol: UDP
          port: 7072
          endPort: 65535
        # A network plugin without ranges opens only the first port of each. Add a listener of your own here, too.
        - port: 9090
        - port: 3100
        - port: 3200
        - port: 8080
        - port: 4317
        - port: 4318
        - port: 14250
        - port: 14268
        - port: 9411
        - port: 1514
        - {protocol: UDP, port: 6831}
        - {protocol: UDP, port: 6832}
        - {protocol: UDP, port: 1515}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: trine
      ports:
        - port: 7070
        - protocol: UDP
          port: 7071
