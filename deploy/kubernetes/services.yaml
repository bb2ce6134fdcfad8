# Clients use this Service. It has all APIs and leads to any ready pod. Nodes end connections after some minutes, so that clients
# spread over new pods, too.
apiVersion: v1
kind: Service
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
spec:
  selector:
    app.kubernetes.io/name: trine
  ports:
    - name: http
      port: 9090
      targetPort: http
    - name: http-loki
      port: 3100
      targetPort: loki
    - name: http-tempo
      port: 3200
      targetPort: tempo
    - name: http-mimir
      port: 8080
      targetPort: mimir
    - name: grpc-otlp
      port: 4317
      targetPort: otlp-grpc
    - name: http-otlp
      port: 4318
      targetPort: otlp-http
    - name: grpc-jaeger
      port: 14250
      targetPort: jaeger-grpc
    - name: http-jaeger
      port: 14268
      targetPort: jaeger-http
    - name: jaeger-compact
      protocol: UDP
      port: 6831
      targetPort: jaeger-compact
    - name: jaeger-binary
      protocol: UDP
      port: 6832
      targetPort: jaeger-binary
    - name: http-zipkin
      port: 9411
      targetPort: zipkin
    - name: tcp-syslog
      port: 1514
      targetPort: syslog-tcp
    - name: syslog-udp
      protocol: UDP
      port: 1515
      targetPort: syslog-udp
---
# Exporters of deltas use this Service, because it keeps each client on one pod. A node adds up the deltas that it receives.
apiVersion: v1
kind: Service
metadata:
  name: trine-sticky
  labels:
    app.kubernetes.io/name: trine
spec:
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: trine
  ports:
    - name: http
      port: 9090
      targetPort: http
    - name: grpc-otlp
      port: 4317
      targetPort: otlp-grpc
    - name: http-otlp
      port: 4318
      targetPort: otlp-http
---
# The pods use this Service to find each other, also before they are ready. It gives each pod a stable name.
apiVersion: v1
kind: Service
metadata:
  name: trine-headless
  labels:
    app.kubernetes.io/name: trine
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: trine
  ports:
    - name: grpc-node
      # The port carries TLS. Istio would conclude from its name that it carries plain gRPC.
      appProtocol: tcp
      port: 7070
      targetPort: rpc
    - name: gossip
      protocol: UDP
      port: 7071
      targetPort: gossip
