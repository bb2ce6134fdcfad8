//! What the configuration is to the layers below: each takes the settings that it defines.
use trine_actors::host::budget::Shares;
use trine_actors::{ClusterConfig, EventsConfig, NamedSettings, Retention, RulerClock, RulerConfig};
use trine_api::{ApiConfig, HaConfig, OtlpConfig};
use trine_collect::live::{LabelSelector, OperatorSource, Selection, Selectors};
use trine_protocol::audit::AUDIT_SOURCE;
use trine_protocol::tenant::TENANT_DEFAULT;
use trine_store::index::Matcher;
use trine_store::limits::StreamAge;
use trine_store::shard::CompactionPolicy;

use super::sections::{KubernetesEventsSection, PrometheusSection, RetentionConfig};
use super::{CompactionConfig, Config, address};
use crate::error::{Error, io};

impl From<trine_bucket::ConfigError> for Error {
    fn from(error: trine_bucket::ConfigError) -> Self {
        Self::Config { key: format!("object_store.{}", error.key), reason: format!(": {}", error.reason) }
    }
}

impl CompactionConfig {
    fn policy(&self, memory_bytes: u64) -> CompactionPolicy {
        CompactionPolicy {
            windows_ms: self.windows_s.iter().map(|s| s * 1000).collect(),
            settle_ms: self.settle_s.saturating_mul(1000),
            bytes_max: self.block_bytes,
            table_bytes_max: Shares::of(memory_bytes).compaction,
            ..CompactionPolicy::default()
        }
    }
}

impl Config {
    /// The choice of monitors and rules in Kubernetes, if the configuration makes one.
    pub(super) fn operator(&self) -> Result<Option<OperatorSource>, Error> {
        let PrometheusSection { object, monitor_selector, rule_selector, namespace_selector, .. } = &self.prometheus;
        let bad = |key: &str, why: &str| Error::Config { key: format!("prometheus.{key}"), reason: format!(": {why}") };
        let read = |key: &str, text: &str| text.parse::<LabelSelector>().map_err(|error| bad(key, &error.to_string()));
        let selection = match (object.is_empty(), monitor_selector.is_empty() && rule_selector.is_empty()) {
            (true, true) => return Ok(None),
            (false, true) => Selection::Object(object.clone()),
            (true, false) if namespace_selector.trim().is_empty() => {
                return Err(bad("namespace_selector", "write `all`, or a selector of labels"));
            }
            (true, false) => Selection::Selectors(Selectors {
                monitors: read("monitor_selector", monitor_selector)?,
                rules: read("rule_selector", rule_selector)?,
                namespaces: read("namespace_selector", namespace_selector)?,
            }),
            (false, false) => {
                return Err(bad(
                    "object",
                    "it has its own selectors; remove it, or monitor_selector and rule_selector",
                ));
            }
        };
        if !object.is_empty() && selection.namespace_and_name().is_none() {
            return Err(bad("object", &format!("{object:?} must be NAMESPACE/NAME")));
        }
        Ok(Some(OperatorSource { selection, kubeconfig_file: self.kubeconfig_file() }))
    }

    fn object_store(&self) -> Result<Option<trine_bucket::Client>, Error> {
        let variables =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Ok(trine_bucket::Client::new(
            &self.object_store,
            variables.collect(),
            Shares::of(self.node.memory_bytes).transfers,
        )?)
    }

    fn kubeconfig_file(&self) -> Option<std::path::PathBuf> {
        let path = &self.prometheus.kubeconfig_file;
        (!path.is_empty()).then(|| path.into())
    }

    fn kubernetes_events(&self) -> Option<EventsConfig> {
        let KubernetesEventsSection { enabled, tenant, kubeconfig_file } = &self.kubernetes_events;
        enabled.then(|| EventsConfig {
            tenant: if tenant.is_empty() { TENANT_DEFAULT.to_owned() } else { tenant.clone() },
            kubeconfig_file: (!kubeconfig_file.is_empty()).then(|| kubeconfig_file.into()),
        })
    }

    fn retention(&self) -> Retention {
        let RetentionConfig { tenants_s, bytes, metrics_bytes, logs_bytes, traces_bytes } = &self.retention;
        Retention {
            signals_ms: [self.storage.retention_s * 1000; 3],
            tenants_ms: tenants_s.iter().map(|(tenant, s)| (tenant.clone(), s * 1000)).collect(),
            bytes_max: *bytes,
            signals_bytes_max: [*metrics_bytes, *logs_bytes, *traces_bytes],
            audit_trail: Some(StreamAge {
                matchers: vec![Matcher::equal("source", AUDIT_SOURCE)],
                kept_ms: self.access.audit_retention_s * 1000,
            }),
        }
    }

    /// Settings of the cluster layer.
    pub(crate) fn cluster_config(&self) -> Result<ClusterConfig, Error> {
        let http = address("listen.http", &self.listen.http)?;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Ok(ClusterConfig {
            data_dir: self.node.data_dir.clone(),
            node_name: self.node.name.clone(),
            zone: self.node.zone.clone(),
            rpc_listen: address("listen.rpc", &self.listen.rpc)?,
            gossip_listen: address("listen.gossip", &self.listen.gossip)?,
            advertise_host: self.node.advertise.clone(),
            http_advertise: trine_collect::net::host_and_port(&self.node.advertise, http.port()),
            join: self.cluster.join.clone(),
            bootstrap_expect: self.cluster.bootstrap_expect,
            cluster_keys: self.cluster.keys()?,
            node_certificate: self.cluster.certificate()?,
            shards_count: self.cluster.shards,
            replication_factor: self.cluster.replication_factor,
            memory_budget_bytes: self.node.memory_bytes,
            head_age_ms_max: self.storage.head_age_s * 1000,
            wal_bytes_soft: self.storage.wal_bytes,
            disk_reserve_bytes: self.storage.disk_reserve_bytes,
            snapshots_keep_ms: self.storage.snapshots_keep_s.saturating_mul(1000),
            object_store: self.object_store()?,
            object_store_url: Some(self.object_store.url.trim().to_owned()).filter(|url| !url.is_empty()),
            enables_tier: self.object_store.enable_tier,
            own_tenant: trine_api::request::tenant::TENANT_OWN.into(),
            scrub_interval_ms: self.scrub.interval_s.saturating_mul(1000),
            scrub_bytes_per_second: self.scrub.bytes_per_second,
            pool_threads: cores,
            compaction: self.compaction.policy(self.node.memory_bytes),
            compaction_bytes_per_second: self.compaction.bytes_per_s,
            retention: self.retention(),
            named: NamedSettings { first_access_mode: self.access.first_mode as u64, ..self.named },
            quarantine_keep_ms: self.recovery.quarantine_s.saturating_mul(1000),
            quarantine_bytes_max: self.recovery.quarantine_bytes,
            fetch_bytes_per_second: self.recovery.fetch_bytes_per_s,
            fetches_max: self.recovery.fetches,
            future_ms_max: self.limits.future_s * 1000,
            spread_lead_ms: self.spread.lead_s * 1000,
            spread_bytes_per_second: self.spread.bytes_per_s,
            spread_after_ms: self.spread.after_s * 1000,
            stop_delay_ms: self.node.stop_delay_s.saturating_mul(1000),
            stateful_set: self.cluster.stateful_set.clone(),
            stop_grace_ms: self.node.stop_grace_s.saturating_mul(1000),
            ruler: RulerConfig {
                config_file: match self.prometheus.config_file.as_str() {
                    "" => None,
                    // Clients tell rule files by their absolute paths.
                    path => Some(std::path::absolute(path).map_err(io(format!("find {path}")))?),
                },
                operator: self.operator()?,
                kubeconfig_file: self.kubeconfig_file(),
                tenant: self.prometheus.tenant.clone(),
                external_url: self.prometheus.external_url.clone(),
                alertmanagers: self.alertmanagers()?,
                clock: RulerClock::System,
                no_rules: self.recovery.no_rules,
                series_bytes_max: ApiConfig::default().series_bytes_max,
                keeps_start_timestamps: self.metrics.start_timestamps,
            },
            kubernetes_events: self.kubernetes_events(),
            version: trine_actors::host::level::announced(env!("CARGO_PKG_VERSION")),
        })
    }

    /// Settings of the surfaces.
    pub(crate) fn api_config(&self) -> ApiConfig {
        let defaults = ApiConfig::default();
        let ms = |seconds: u64| i64::try_from(seconds.saturating_mul(1000)).unwrap_or(i64::MAX);
        let shares = Shares::of(self.node.memory_bytes);
        let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        ApiConfig {
            require_tenant: self.tenancy.require_tenant,
            open_metrics: self.access.open_metrics,
            audit_reads: self.access.audit_reads,
            external_url: self.prometheus.external_url.clone(),
            inflight_bytes_max: size(shares.requests),
            series_cache_bytes: size(shares.series_cache),
            deltas_bytes_max: size(shares.deltas),
            usage_bytes_max: size(shares.usage),
            tails_bytes_max: size(shares.tails),
            tails_reserve_bytes: size(shares.tails_reserve),
            retention_ms: ms(self.storage.retention_s),
            tenants_retention_ms: self.retention.tenants_s.iter().map(|(t, s)| (t.clone(), ms(*s))).collect(),
            future_ms_max: i64::try_from(self.limits.future_s * 1000).unwrap_or(i64::MAX),
            query_timeout_ms: match self.limits.query_timeout_s {
                0 => defaults.query_timeout_ms,
                s => s * 1000,
            },
            query_samples_max: self.limits.query_samples,
            slow_query_ms: self.limits.slow_query_ms,
            span_attribute_bytes_max: usize::try_from(self.limits.span_attribute_bytes).unwrap_or(usize::MAX),
            otlp_bytes_max: usize::try_from(self.limits.otlp_bytes).unwrap_or(usize::MAX),
            external_labels: self.metrics.external_labels.clone(),
            start_timestamps: self.metrics.start_timestamps,
            admin_api: self.metrics.admin_api,
            otlp: self.otlp_config(),
            otlp_origins: self.otlp.allowed_origins.clone(),
            ha: HaConfig {
                enabled: self.ha.enabled,
                tenants: self.ha.tenants.clone(),
                cluster_label: self.ha.cluster_label.clone(),
                replica_label: self.ha.replica_label.clone(),
                failover_ms: i64::try_from(self.ha.failover_s * 1000).unwrap_or(i64::MAX),
                renew_ms: i64::try_from(self.ha.renew_s * 1000).unwrap_or(i64::MAX),
            },
            ..defaults
        }
    }

    fn otlp_config(&self) -> OtlpConfig {
        let otlp = self.otlp.clone();
        OtlpConfig {
            translation_strategy: otlp.translation_strategy,
            promote_resource_attributes: otlp.promote_resource_attributes,
            promote_all_resource_attributes: otlp.promote_all_resource_attributes,
            ignore_resource_attributes: otlp.ignore_resource_attributes,
            keep_identifying_resource_attributes: otlp.keep_identifying_resource_attributes,
            convert_histograms_to_nhcb: otlp.convert_histograms_to_nhcb,
            promote_scope_metadata: otlp.promote_scope_metadata,
            delta_to_cumulative: otlp.delta_to_cumulative,
        }
    }
}
