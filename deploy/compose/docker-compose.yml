# Three Trine nodes, a simulated shop that sends data, an Alertmanager, and a Grafana with data sources and dashboards, on one machine:
#   docker load --input trine-0.4.0-image-amd64.tar
#   docker compose -f deploy/compose/docker-compose.yml up
# Grafana: http://localhost:3000, without a login. Web interface and APIs: http://localhost:9090, 9091 and 9092, one port per node.
# Alertmanager: http://localhost:9093. It notifies nobody until alertmanager.yml has a receiver of yours.
# Only this machine reaches the ports, because they ask for no token.
name: trine

x-image: &image
  image: ${TRINE_IMAGE:-trine:0.4.0}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-trine: &trine
  <<: *image
  # A node needs less time than this to hand over its leaders and close its log.
  stop_grace_period: 60s
  # A node takes half of its limit as its budget. Without one, each of the three would take half of the machine.
  mem_limit: ${TRINE_MEMORY:-1g}
  # The query succeeds once all shards answer. The image has no shell and no curl.
  healthcheck:
    test: [CMD, trine, query, promql, --strict, up]
    interval: 5s
    start_period: 60s

x-environment: &environment
  # Authenticates the nodes to each other and encrypts what they send. Set TRINE_CLUSTER_KEY to a secret of your own unless you only try Trine out.
  TRINE__CLUSTER__KEY: ${TRINE_CLUSTER_KEY:-change-me}
  TRINE__CLUSTER__JOIN: '["trine-1:7071", "trine-2:7071", "trine-3:7071"]'
  TRINE__CLUSTER__BOOTSTRAP_EXPECT: "3"
  TRINE__NODE__DATA_DIR: /var/lib/trine
  TRINE__PROMETHEUS__ALERTMANAGERS: '["http://alertmanager:9093"]'
  TRINE__PROMETHEUS__EXTERNAL_URL: http://localhost:9090
  # The nodes store metrics, logs and traces about themselves in the tenant `trine`.
  TRINE__TELEMETRY__INGEST_OWN: "true"
  TRINE__LISTEN__JAEGER_GRPC: 0.0.0.0:14250
  TRINE__LISTEN__JAEGER_HTTP: 0.0.0.0:14268
  TRINE__LISTEN__JAEGER_COMPACT: 0.0.0.0:6831
  TRINE__LISTEN__JAEGER_BINARY: 0.0.0.0:6832
  TRINE__LISTEN__ZIPKIN: 0.0.0.0:9411
  # Syslog goes to the tenant `default`. Once requests need a token, it is dropped unless `receiver_tenants` names a tenant.
  TRINE__LISTEN__SYSLOG_TCP: 0.0.0.0:1514
  TRINE__LISTEN__SYSLOG_UDP: 0.0.0.0:1514

services:
  trine-1:
    <<: *trine
    hostname: trine-1
    command: [node, --node-name, trine-1, --advertise, trine-1]
    environment:
      <<: *environment
    volumes: [trine-1:/var/lib/trine]
    ports:
      - "127.0.0.1:9090:9090" # every API
      - "127.0.0.1:3100:3100" # the same, on Loki's port
      - "127.0.0.1:3200:3200" # the same, on Tempo's port
      - "127.0.0.1:4317:4317" # OTLP gRPC
      - "127.0.0.1:4318:4318" # OTLP HTTP
      - "127.0.0.1:14250:14250" # Jaeger gRPC
      - "127.0.0.1:14268:14268" # Jaeger HTTP
      - "127.0.0.1:6831:6831/udp" # Jaeger, compact protocol
      - "127.0.0.1:6832:6832/udp" # Jaeger, binary protocol
      - "127.0.0.1:9411:9411" # Zipkin
      - "127.0.0.1:1514:1514" # syslog
      - "127.0.0.1:1514:1514/udp" # syslog

  trine-2:
    <<: *trine
    hostname: trine-2
    command: [node, --node-name, trine-2, --advertise, trine-2]
    environment:
      <<: *environment
    volumes: [trine-2:/var/lib/trine]
    ports: ["127.0.0.1:9091:9090"]

  trine-3:
    <<: *trine
    hostname: trine-3
    command: [node, --node-name, trine-3, --advertise, trine-3]
    environment:
      <<: *environment
    volumes: [trine-3:/var/lib/trine]
    ports: ["127.0.0.1:9092:9090"]

  # Writes metrics, logs and traces of a shop into the tenant `demo`.
  demo:
    <<: *image
    command:
      - demo
      - --url
      - http://trine-1:9090
    depends_on:
      trine-1: {condition: service_healthy}

  alertmanager:
    image: prom/alertmanager:v0.28.1
    restart: unless-stopped
    volumes:
      - ./alertmanager.yml:/etc/alertmanager/alertmanager.yml:ro
      - alertmanager:/alertmanager
    ports: ["127.0.0.1:9093:9093"]

  grafana:
    image: grafana/grafana:12.4.2
    depends_on: [trine-1]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      TRINE_URL: http://trine-1:9090
      TRINE_TENANT: default
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:3000:3000"]

volumes:
  trine-1:
  trine-2:
  trine-3:
  alertmanager:
  grafana:
