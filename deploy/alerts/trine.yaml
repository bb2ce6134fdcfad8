# Alert rules for a Trine cluster. docs/operations/alerts.md explains each one. Check them with: promtool check rules trine.yaml
#
# They work on the metrics of /metrics, whether Prometheus scrapes them or the nodes store them in the tenant `trine`.
groups:
  - name: trine
    rules:
      - alert: TrineNodeGone
        # The other nodes report a drained one, because it may end before its next scrape.
        expr: |
          max_over_time(trine_node_ready[1h]) unless on (instance) trine_node_ready
            unless on (instance) (max_over_time(trine_node_info[1h]) and on (job, node_name) trine_cluster_drained_node)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has stopped reporting."

      - alert: TrineNodeNotReady
        expr: trine_node_ready == 0 unless on (instance) (trine_node_info and on (job, node_name) trine_cluster_drained_node)
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} runs but has not been ready for 15 minutes."

      - alert: TrineNodeSlow
        # All nodes report a slow one, because its own scrapes may time out.
        expr: max by (job, node_name, cause) (max_over_time(trine_cluster_slow_node[2m])) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.cause }} of {{ $labels.node_name }} is much slower than that of the other nodes."

      - alert: TrineTwoClusters
        expr: trine_cluster_foreign_nodes > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} sees nodes of another cluster. Each cluster shows only its own data."

      - alert: TrineShardWithoutLeader
        # Compared with the usual number, because a leader that moves may be counted twice or not at all for a moment.
        expr: sum by (job) (trine_raft_leaders) < quantile_over_time(0.5, (sum by (job) (trine_raft_leaders))[1h:1m])
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "Some shards have no leader. Their writes fail, and answers lack their data."

      - alert: TrineShardAtRisk
        expr: max by (job, shard) (trine_shard_at_risk) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The majority of shard {{ $labels.shard }} is on nodes that stop before they are drained. Scale up again."

      - alert: TrineDiskFull
        expr: trine_node_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} accepts no writes because its disk is full."

      - alert: TrineDiskFullSoon
        expr: predict_linear(trine_node_disk_free_bytes[6h], 24 * 3600) < trine_node_disk_reserve_bytes
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day."

      - alert: TrineRequestsFail
        # 501 is the answer to requests for parts of an API that Trine does not have. 508 is the answer to its own remote_write.
        expr: |
          sum by (instance) (rate(trine_api_requests_total{code=~"5..", code!~"501|508"}[5m]))
            / sum by (instance) (rate(trine_api_requests_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanizePercentage }} of its requests."

      - alert: TrineOverloaded
        expr: sum by (instance) (rate(trine_api_requests_total{code="429"}[5m]) or rate(trine_api_requests_total{code="503", operation=~"remote_write|mimir_push"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has refused requests for 10 minutes because it is overloaded."

      - alert: TrineTooManySeries
        expr: increase(trine_store_seals_total{reason="series"}[10m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has too little memory for its active series. Writes cost more CPU and disk."

      - alert: TrineNoMemoryForSeries
        expr: increase(trine_api_rejected_facts_total{reason="series_memory"}[5m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has refused new series, because their shards have no memory for them."

      - alert: TrineThreadsBlocked
        expr: increase(trine_node_blocked_seconds_total[10m]) > 30
        labels:
          severity: warning
        annotations:
          summary: "Threads of {{ $labels.instance }} were blocked for over 30 seconds in 10 minutes (runtime: {{ $labels.runtime }})."

      - alert: TrineDamageNotHealed
        expr: trine_healing_records{state="failed"} > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has damaged data that no other replica can heal."

      - alert: TrineHealingSlow
        expr: trine_healing_records{state=~"quarantined|healing"} > 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has been healing damaged data for two hours."

      - alert: TrineReplicasDiffer
        expr: trine_store_scrub_disagreeing > 0
        labels:
          severity: warning
        annotations:
          summary: "The last scrub of {{ $labels.instance }} found blocks that differ from those of the other replicas."

      - alert: TrineBlockRefused
        expr: increase(trine_store_new_blocks_total{origin="refused"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has refused a block of a leader, because it differs from the node's own data."

      - alert: TrineLedgerUnbalanced
        expr: trine_ledger_unbalanced_rows > 0 or trine_ledger_verify_imbalances > 0
        labels:
          severity: critical
        annotations:
          summary: "Some data on {{ $labels.instance }} is not accounted for."

      # A panic right after the start comes before the first sample, so the counter never rises.
      - alert: TrinePanics
        expr: |
          increase(trine_node_panics_total[1h]) > 0
          or (trine_node_panics_total > 0 and time() - trine_node_start_time_seconds < 3600)
        labels:
          severity: warning
        annotations:
          summary: "A defect of Trine has caused a panic on {{ $labels.instance }}."

      - alert: TrineJobFails
        expr: trine_job_failing_seconds > 1800
        labels:
          severity: warning
        annotations:
          summary: "The job {{ $labels.name }} on {{ $labels.instance }} has failed for more than 30 minutes."

      - alert: TrineReplicaRestarts
        expr: sum by (instance, cause) (increase(trine_raft_replicas_reopened_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "A replica on {{ $labels.instance }} stopped by itself and was opened again (cause: {{ $labels.cause }})."

      - alert: TrineCompactionFails
        expr: increase(trine_store_compactions_failed_total[30m]) > 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "Compactions on {{ $labels.instance }} have failed for two hours."

      - alert: TrineExpiryFails
        expr: increase(trine_store_expiries_failed_total[30m]) > 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "The search for expired data on {{ $labels.instance }} has failed for two hours."

      - alert: TrineClockJumped
        expr: trine_node_clock_jump_seconds != 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} has jumped, so expiry waits until the time is corrected or confirmed."

      - alert: TrineSizeLimitWaits
        expr: trine_store_size_limit_waiting == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The data on {{ $labels.instance }} exceeds a size limit that is not in force yet."

      - alert: TrineLogWritesAtRisk
        expr: trine_spread_settled_seconds < 300
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} will refuse new log lines within five minutes, because the metadata has no majority."

      - alert: TrineBackupFailed
        # Every node reports the state of the whole cluster. A scheduled backup is tried again within five minutes.
        expr: max by (job) (trine_backup_failed) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The last backup has failed, and none has succeeded for 15 minutes since."

      - alert: TrineBackupLate
        expr: time() - max by (job) (trine_backup_success_time_seconds) > 2 * max by (job) (trine_backup_interval_seconds > 0) or time() - max by (job) (trine_backup_tier_success_time_seconds) > 2 * max by (job) (trine_backup_tier_interval_seconds > 0)
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: "The newest backup is older than two intervals of its schedule."

      - alert: TrineBackupDamaged
        expr: max by (job) (trine_backup_damaged_files) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "A verification has found {{ $value }} damaged files in the backups."

      - alert: TrineBackupArchiveFailed
        expr: trine_backup_archive_failed == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot archive its logs, so a restore would lack the newest data."

      - alert: TrineBackupHalted
        expr: max by (job) (trine_backup_halted) == 1
        labels:
          severity: critical
        annotations:
          summary: "Backups are halted, because another cluster with the same id has used their folder."

      - alert: TrineRestoreUnconfirmed
        expr: max by (job) (trine_restore_unconfirmed) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A restored cluster waits for `trine backup confirm`. It sends no alerts until then."

      - alert: TrineTierHalted
        expr: max by (job) (trine_tier_halted) == 1
        labels:
          severity: critical
        annotations:
          summary: "The tier is halted, because another cluster with the same id uses the bucket."

      - alert: TrineTierFailing
        expr: trine_tier_failing == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has failed to read or write blocks in the bucket for 15 minutes."

      - alert: TrineTierDiskFullSoon
        # The value is the hours left at the rate of the last hour.
        expr: |
          clamp_min(trine_node_disk_free_bytes - trine_node_disk_reserve_bytes, 0)
            / (-deriv(trine_node_disk_free_bytes[1h]) > 0) / 3600 < 24
            and trine_tier_failing == 1
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot use the bucket, and its disk will reach the reserve in {{ $value | printf `%.1f` }} hours."

      - alert: TrineTierObjectsMissing
        expr: max by (job) (trine_tier_missing_objects) > 0
        labels:
          severity: critical
        annotations:
          summary: "The bucket lacks {{ $value }} of the objects that replicas need."

      - alert: TrineTierSweepLate
        # A failed sweep also sets the time. The offset gives a new tier a day for its first sweep.
        expr: |
          max by (job) (trine_tier_enabled) == 1 and max by (job) (trine_tier_enabled offset 1d) == 1
            unless time() - max by (job) (max_over_time((trine_tier_sweep_time_seconds and trine_tier_sweep_failed == 0)[1d:5m])) < 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "No sweep of the bucket has succeeded for more than a day."

      - alert: TrineTierBacklogStuck
        expr: min_over_time(trine_tier_backlog_bytes[3h]) >= (trine_tier_backlog_bytes offset 3h > 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The upload backlog of {{ $labels.instance }} has not shrunk for three hours."

      - alert: TrineKeepingBehind
        expr: max by (job, tenant, rule) (trine_keep_delay_seconds) > 1800
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The keep rule {{ $labels.rule }} of {{ $labels.tenant }} is {{ $value | humanizeDuration }} behind."

      - alert: TrineKeepingIncomplete
        expr: increase(trine_keep_gaps_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A keep rule on {{ $labels.instance }} has left data out."

      - alert: TrineRemoteWriteBehind
        expr: max by (job, remote_name, url) (trine_remote_write_behind_seconds) > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "remote_write to {{ $labels.url }} is {{ $value | humanizeDuration }} behind."

      - alert: TrineRemoteWriteIncomplete
        # trine_node_ready leaves out the servers of Prometheus, which have the same metric.
        expr: |
          (
            rate(prometheus_remote_storage_samples_failed_total[5m]) > 0
            or rate(trine_remote_write_late_samples_total[5m]) > 0
            or trine_remote_write_unusable_entries > 0
          ) and on (instance) trine_node_ready
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "remote_write of {{ $labels.instance }} leaves samples out."

      - alert: TrineCertificateExpiresSoon
        expr: trine_certificate_expiry_time_seconds - time() < 14 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A certificate in {{ $labels.key }} of {{ $labels.instance }} ends within two weeks, or has ended."

      - alert: TrineTokenExpiresSoon
        expr: max by (job, token) (trine_token_expiry_time_seconds) - time() < 14 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The token {{ $labels.token }} ends within two weeks, or has ended."
