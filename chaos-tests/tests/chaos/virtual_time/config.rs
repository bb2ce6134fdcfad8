//! Settings of nodes and queries in virtual time.
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;
use trine_actors::host::level::announced;
use trine_actors::{ClusterConfig, NamedSettings, Retention, RulerConfig};
use trine_query::memory::Account;
use trine_query::scatter::{QueryContext, Restrictions};
use trine_store::shard::CompactionPolicy;

pub(crate) const TENANT: &str = "default";

/// Settings of the nodes of a new cluster, from `node-1` on. Their addresses exist only in a [`super::Network`].
pub(crate) fn configs(dir: &Path, count: usize, shards_count: u32) -> Vec<ClusterConfig> {
    let ip = |n: usize| Ipv4Addr::new(127, 0, 1, n as u8 + 1);
    let gossip = |n: usize| SocketAddr::from((ip(n), 2));
    let config = |n: usize| ClusterConfig {
        data_dir: dir.join(format!("node-{}", n + 1)),
        node_name: format!("node-{}", n + 1),
        zone: String::new(),
        rpc_listen: (ip(n), 1).into(),
        gossip_listen: gossip(n),
        advertise_host: ip(n).to_string(),
        http_advertise: String::new(),
        join: (0..count).map(|n| gossip(n).to_string()).collect(),
        bootstrap_expect: count,
        cluster_keys: vec!["a key of tests".to_owned()],
        node_certificate: None,
        shards_count,
        replication_factor: 3,
        memory_budget_bytes: 512 << 20,
        head_age_ms_max: 3_600_000,
        wal_bytes_soft: 1 << 30,
        disk_reserve_bytes: 1,
        scrub_interval_ms: 0,
        scrub_bytes_per_second: 1 << 30,
        pool_threads: 2,
        compaction: CompactionPolicy::default(),
        compaction_bytes_per_second: 0,
        retention: Retention::default(),
        named: NamedSettings::default(),
        quarantine_keep_ms: 3_600_000,
        snapshots_keep_ms: 0,
        object_store: None,
        object_store_url: Default::default(),
        enables_tier: false,
        own_tenant: "trine".into(),
        quarantine_bytes_max: 1 << 30,
        fetch_bytes_per_second: 0,
        fetches_max: 2,
        future_ms_max: 600_000,
        spread_lead_ms: 60_000,
        spread_bytes_per_second: 0,
        spread_after_ms: 60_000,
        stop_delay_ms: 0,
        stop_grace_ms: 0,
        stateful_set: String::new(),
        ruler: RulerConfig::default(),
        kubernetes_events: None,
        version: announced("test"),
    };
    (0..count).map(config).collect()
}

/// The context of a query that begins now, and accepts an incomplete answer.
pub(crate) fn query_context(timeout: Duration) -> QueryContext {
    QueryContext {
        tenant: TENANT.into(),
        deadline: Instant::now().into_std() + timeout,
        strict: false,
        no_cache: false,
        count_steps: false,
        restrictions: Restrictions::NONE,
        slots: Default::default(),
        memory: Account::unbounded(),
    }
}
