# Tempo as `trine bench traces` runs it: one process on loopback that sends no usage reports.
usage_report:
  reporting_enabled: false
server:
  http_listen_address: 127.0.0.1
  http_listen_port: $HTTP
  grpc_listen_address: 127.0.0.1
  grpc_listen_port: $GRPC
  log_level: warn
memberlist:
  bind_addr: [127.0.0.1]
  bind_port: $GOSSIP
  advertise_addr: 127.0.0.1
distributor:
  receivers: {otlp: {protocols: {http: {endpoint: "127.0.0.1:$OTLP"}}}}
backend_scheduler:
  local_work_path: "$DATA/scheduler"
# The slack lets Tempo find spans by their own times, although they arrive late.
live_store:
  ring: {instance_addr: 127.0.0.1}
  wal: {path: "$DATA/live", ingestion_time_range_slack: 168h}
  shutdown_marker_dir: "$DATA/marker"
block_builder:
  wal: {path: "$DATA/builder", ingestion_time_range_slack: 168h}
storage:
  trace:
    backend: local
    local: {path: "$DATA/blocks"}
    wal: {path: "$DATA/wal", ingestion_time_range_slack: 168h}
    # Queries begin soon after the last block is written.
    blocklist_poll: 15s
# The default limits would refuse or drop a part of the load.
overrides:
  defaults:
    ingestion: {rate_limit_bytes: 2000000000, burst_size_bytes: 2000000000, max_traces_per_user: 0}
