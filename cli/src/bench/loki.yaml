# Loki as `trine bench logs` runs it: one process on loopback that sends no usage reports.
auth_enabled: false
analytics:
  reporting_enabled: false
server:
  http_listen_address: 127.0.0.1
  http_listen_port: $HTTP
  grpc_listen_address: 127.0.0.1
  grpc_listen_port: $GRPC
  log_level: warn
common:
  instance_addr: 127.0.0.1
  path_prefix: "$DATA"
  replication_factor: 1
  ring: {kvstore: {store: inmemory}}
  storage: {filesystem: {chunks_directory: "$DATA/chunks", rules_directory: "$DATA/rules"}}
# The other client of object stores ignores `chunks_directory` and writes to the working directory.
storage_config:
  use_thanos_objstore: false
schema_config:
  configs:
    - {from: 2020-10-24, store: tsdb, object_store: filesystem, schema: v13, index: {prefix: index_, period: 24h}}
# A repeated query must not be answered from a cache.
query_range:
  cache_results: false
# The default limits would refuse a part of the load.
limits_config:
  ingestion_rate_mb: 2000
  ingestion_burst_size_mb: 2000
  per_stream_rate_limit: 2GB
  per_stream_rate_limit_burst: 2GB
  query_timeout: 5m
