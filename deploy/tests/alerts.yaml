# Tests of the alert rules. Run them with: promtool test rules alerts.yaml
rule_files: [../alerts/trine.yaml]
evaluation_interval: 5m
tests:
  - name: a halt and missing objects fire at once
    interval: 5m
    input_series:
      - {series: 'trine_tier_halted{job="trine"}', values: 0 1}
      - {series: 'trine_backup_halted{job="trine"}', values: 0 1}
      - {series: 'trine_tier_missing_objects{job="trine"}', values: 0 2}
    alert_rule_test:
      - {alertname: TrineTierHalted, eval_time: 0m, exp_alerts: []}
      - alertname: TrineTierHalted
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: trine}
            exp_annotations: {summary: "The tier is halted, because another cluster with the same id uses the bucket."}
      - {alertname: TrineBackupHalted, eval_time: 0m, exp_alerts: []}
      - alertname: TrineBackupHalted
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: trine}
            exp_annotations: {summary: "Backups are halted, because another cluster with the same id has used their folder."}
      - {alertname: TrineTierObjectsMissing, eval_time: 0m, exp_alerts: []}
      - alertname: TrineTierObjectsMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: trine}
            exp_annotations: {summary: "The bucket lacks 2 of the objects that replicas need."}

  - name: a second cluster fires
    interval: 5m
    input_series:
      - {series: 'trine_cluster_foreign_nodes{instance="n1"}', values: 0 2 2}
    alert_rule_test:
      - {alertname: TrineTwoClusters, eval_time: 5m, exp_alerts: []}
      - alertname: TrineTwoClusters
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations: {summary: "n1 sees nodes of another cluster. Each cluster shows only its own data."}

  - name: a panic fires for an hour, also if it comes before the first sample
    interval: 5m
    input_series:
      - {series: 'trine_node_panics_total{instance="early"}', values: 1+0x20}
      - {series: 'trine_node_start_time_seconds{instance="early"}', values: 0+0x20}
      - {series: 'trine_node_panics_total{instance="late"}', values: 0+0x14 1+0x5}
      - {series: 'trine_node_start_time_seconds{instance="late"}', values: 0+0x20}
    alert_rule_test:
      - alertname: TrinePanics
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, instance: early}
            exp_annotations: {summary: "A defect of Trine has caused a panic on early."}
      - alertname: TrinePanics
        eval_time: 90m
        exp_alerts:
          - exp_labels: {severity: warning, instance: late}
            exp_annotations: {summary: "A defect of Trine has caused a panic on late."}

  - name: a job fires after half an hour of failures, until it works again
    interval: 5m
    input_series:
      - {series: 'trine_job_failing_seconds{instance="a", name="keep"}', values: 20+300x7 stale}
      - {series: 'trine_job_failing_seconds{instance="a", name="forward"}', values: 20+300x3 20+300x5}
    alert_rule_test:
      - alertname: TrineJobFails
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, name: keep}
            exp_annotations: {summary: "The job keep on a has failed for more than 30 minutes."}
      - alertname: TrineJobFails
        eval_time: 45m
        exp_alerts: []

  - name: an outage is critical only if the disk fills
    interval: 5m
    input_series:
      - {series: 'trine_tier_failing{instance="filling"}', values: 1+0x12}
      - {series: 'trine_node_disk_free_bytes{instance="filling"}', values: 1300-10x12}
      - {series: 'trine_node_disk_reserve_bytes{instance="filling"}', values: 100+0x12}
      - {series: 'trine_tier_failing{instance="emptying"}', values: 1+0x12}
      - {series: 'trine_node_disk_free_bytes{instance="emptying"}', values: 1300+10x12}
      - {series: 'trine_node_disk_reserve_bytes{instance="emptying"}', values: 100+0x12}
      - {series: 'trine_tier_failing{instance="healthy"}', values: 0+0x12}
      - {series: 'trine_node_disk_free_bytes{instance="healthy"}', values: 1300-10x12}
      - {series: 'trine_node_disk_reserve_bytes{instance="healthy"}', values: 100+0x12}
    alert_rule_test:
      - {alertname: TrineTierFailing, eval_time: 10m, exp_alerts: []}
      - alertname: TrineTierFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, instance: filling}
            exp_annotations: {summary: "filling has failed to read or write blocks in the bucket for 15 minutes."}
          - exp_labels: {severity: warning, instance: emptying}
            exp_annotations: {summary: "emptying has failed to read or write blocks in the bucket for 15 minutes."}
      - alertname: TrineTierDiskFullSoon
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: critical, instance: filling}
            exp_annotations: {summary: "filling cannot use the bucket, and its disk will reach the reserve in 9.0 hours."}

  - name: an enabled tier needs a successful sweep each day
    interval: 5m
    input_series:
      - {series: 'trine_tier_enabled{job="healthy"}', values: 1+0x300}
      - {series: 'trine_tier_sweep_time_seconds{job="healthy"}', values: 0+300x300}
      - {series: 'trine_tier_sweep_failed{job="healthy"}', values: 0+0x300}
      - {series: 'trine_tier_enabled{job="failing"}', values: 1+0x300}
      - {series: 'trine_tier_sweep_time_seconds{job="failing"}', values: 0+300x300}
      - {series: 'trine_tier_sweep_failed{job="failing"}', values: 0 1+0x299}
      - {series: 'trine_tier_enabled{job="failing-briefly"}', values: 1+0x300}
      - {series: 'trine_tier_sweep_time_seconds{job="failing-briefly"}', values: 0+300x300}
      - {series: 'trine_tier_sweep_failed{job="failing-briefly"}', values: 0+0x200 1+0x99}
      - {series: 'trine_tier_enabled{job="never"}', values: 1+0x300}
      - {series: 'trine_tier_sweep_time_seconds{job="never"}', values: 0+0x300}
      - {series: 'trine_tier_sweep_failed{job="never"}', values: 0+0x300}
      - {series: 'trine_tier_enabled{job="new"}', values: 0+0x200 1+0x99}
      - {series: 'trine_tier_sweep_time_seconds{job="new"}', values: 0+0x300}
      - {series: 'trine_tier_sweep_failed{job="new"}', values: 0+0x300}
      - {series: 'trine_tier_enabled{job="disabled"}', values: 1+0x200 0+0x99}
      - {series: 'trine_tier_sweep_time_seconds{job="disabled"}', values: 0+0x300}
      - {series: 'trine_tier_sweep_failed{job="disabled"}', values: 0+0x300}
    alert_rule_test:
      - {alertname: TrineTierSweepLate, eval_time: 23h, exp_alerts: []}
      - alertname: TrineTierSweepLate
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: warning, job: failing}
            exp_annotations: {summary: "No sweep of the bucket has succeeded for more than a day."}
          - exp_labels: {severity: warning, job: never}
            exp_annotations: {summary: "No sweep of the bucket has succeeded for more than a day."}

  - name: a backlog must shrink
    interval: 5m
    input_series:
      - {series: 'trine_tier_backlog_bytes{instance="stuck"}', values: 100+0x48}
      - {series: 'trine_tier_backlog_bytes{instance="growing"}', values: 100+1x48}
      - {series: 'trine_tier_backlog_bytes{instance="shrinking"}', values: 100-1x48}
      - {series: 'trine_tier_backlog_bytes{instance="idle"}', values: 0+0x48}
    alert_rule_test:
      - {alertname: TrineTierBacklogStuck, eval_time: 2h, exp_alerts: []}
      - alertname: TrineTierBacklogStuck
        eval_time: 4h
        exp_alerts:
          - exp_labels: {severity: warning, instance: stuck}
            exp_annotations: {summary: "The upload backlog of stuck has not shrunk for three hours."}
          - exp_labels: {severity: warning, instance: growing}
            exp_annotations: {summary: "The upload backlog of growing has not shrunk for three hours."}

  - name: keep rules must keep up
    interval: 1m
    input_series:
      - {series: 'trine_keep_delay_seconds{tenant="a", rule="stuck"}', values: 0+60x60}
      - {series: 'trine_keep_delay_seconds{tenant="a", rule="busy"}', values: 300+0x60}
      - {series: 'trine_keep_gaps_total{instance="a"}', values: 0+0x20 1+0x20}
    alert_rule_test:
      - {alertname: TrineKeepingIncomplete, eval_time: 15m, exp_alerts: []}
      - alertname: TrineKeepingIncomplete
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "A keep rule on a has left data out."}
      - {alertname: TrineKeepingBehind, eval_time: 40m, exp_alerts: []}
      - alertname: TrineKeepingBehind
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, tenant: a, rule: stuck}
            exp_annotations: {summary: "The keep rule stuck of a is 50m 0s behind."}

  - name: forwarding must keep up and be complete
    interval: 1m
    input_series:
      - {series: 'trine_remote_write_behind_seconds{url="down"}', values: 0+60x20}
      - {series: 'trine_remote_write_behind_seconds{url="up"}', values: 30+0x20}
      - {series: 'trine_node_ready{instance="a"}', values: 1+0x20}
      - {series: 'prometheus_remote_storage_samples_failed_total{instance="a"}', values: 0+1x20}
      - {series: 'prometheus_remote_storage_samples_failed_total{instance="prometheus"}', values: 0+1x20}
    alert_rule_test:
      - {alertname: TrineRemoteWriteBehind, eval_time: 10m, exp_alerts: []}
      - alertname: TrineRemoteWriteBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, url: down}
            exp_annotations: {summary: "remote_write to down is 15m 0s behind."}
      - alertname: TrineRemoteWriteIncomplete
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "remote_write of a leaves samples out."}
