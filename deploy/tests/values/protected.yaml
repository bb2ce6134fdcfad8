# Every port is protected or closed. The keys of `config` have each type of TOML, and text that needs escapes.
clusterKey: {existingSecret: trine-cluster-key}
tls: {existingSecret: trine-tls}
access: {mode: required, existingSecret: trine-token}
retention: {metrics: 400d, logs: 14d}
settings: {metrics.ingestion_rate: 5000000}
prometheus:
  rules: {own.yml: "groups: [{name: own, rules: [{record: from_the_values, expr: vector(1)}]}]"}
extraEnv: [{name: TRINE__NODE__STOP_DELAY_S, value: "0"}]
config:
  node: {zone: west, memory_bytes: 512MiB, data_dir: /data}
  listen:
    http: 0.0.0.0:9191
    rpc: 0.0.0.0:7170
    gossip: 0.0.0.0:7171
    jaeger_compact: ""
    jaeger_binary: ""
    syslog_tcp: ""
    syslog_udp: ""
  cluster: {shards: 4}
  storage: {wal_bytes: 4294967296}
  retention: {tenants_s: {team.a: 0}}
  compaction: {windows_s: [7200, 2592000]}
  metrics: {external_labels: {site: "a \"b\" \\ <c> é\n{{ d }} $(POD_NAME)"}}
  telemetry: {ingest_own: false}
