//! Validation of a configuration.
use trine_actors::discovery::Source;
use trine_api::request::tenant::check_name;
use trine_collect::config::AlertmanagerConfig;

use super::{Config, FirstMode, NodeConfig, ReceiverTenants, UDP_LISTENERS, address};
use crate::error::Error;

/// No duration is longer: 100 years. In ms and in ns it fits 63 bits.
const SECONDS_MAX: u64 = 100 * 365 * 24 * 3600;

/// What concerns the future is no more than half a day ahead: after a recovery of the metadata, no stream is spread for a day.
const AHEAD_MAX_S: u64 = 12 * 3600;

/// Lengths to which an attribute of a span may be limited. The longest fits into a log entry, beside the rest of its span.
const SPAN_ATTRIBUTE_BYTES: std::ops::RangeInclusive<u64> = 1 << 10..=512 << 10;

/// Sizes to which an OpenTelemetry export may be limited.
const OTLP_BYTES: std::ops::RangeInclusive<u64> = 1 << 20..=1 << 30;

/// More samples than a node has memory for.
const QUERY_SAMPLES_MAX: u64 = 1_000_000_000;

impl Config {
    pub(super) fn alertmanagers(&self) -> Result<Option<AlertmanagerConfig>, Error> {
        let urls = &self.prometheus.alertmanagers;
        let group = AlertmanagerConfig::of_urls(urls).map_err(|position| Error::Config {
            key: "prometheus.alertmanagers".into(),
            reason: format!(
                ": entry {} must be a URL without credentials, such as http://alertmanager:9093",
                position + 1
            ),
        })?;
        Ok((!urls.is_empty()).then_some(group))
    }

    /// Names the first key that cannot be as it is.
    pub(super) fn validate(&self) -> Result<(), Error> {
        let bad = |key: &str, reason: String| Err(Error::Config { key: key.into(), reason: format!(": {reason}") });
        for (key, value) in self.listeners() {
            if !value.is_empty() {
                address(key, value)?;
            }
        }
        for key in ["listen.http", "listen.rpc", "listen.gossip"] {
            if self.listeners().iter().any(|(k, v)| *k == key && v.is_empty()) {
                return bad(key, "cannot be turned off".into());
            }
        }
        let mut taken: Vec<(&str, &str)> = Vec::new();
        for (key, value) in self.listeners() {
            let port_zero = value.ends_with(":0");
            if let Some((other, _)) = taken.iter().find(|(k, v)| {
                *v == value
                    && !value.is_empty()
                    && !port_zero
                    && UDP_LISTENERS.contains(k) == UDP_LISTENERS.contains(&key)
            }) {
                return bad(key, format!("{value} is already used by {other}"));
            }
            taken.push((key, value));
        }
        let ReceiverTenants { jaeger_grpc, jaeger_http, jaeger_compact, jaeger_binary, zipkin, syslog_tcp, syslog_udp } =
            &self.receiver_tenants;
        for (key, tenant) in [
            ("receiver_tenants.jaeger_grpc", jaeger_grpc),
            ("receiver_tenants.jaeger_http", jaeger_http),
            ("receiver_tenants.jaeger_compact", jaeger_compact),
            ("receiver_tenants.jaeger_binary", jaeger_binary),
            ("receiver_tenants.zipkin", zipkin),
            ("receiver_tenants.syslog_tcp", syslog_tcp),
            ("receiver_tenants.syslog_udp", syslog_udp),
            ("prometheus.tenant", &self.prometheus.tenant),
            ("kubernetes_events.tenant", &self.kubernetes_events.tenant),
        ] {
            if let Err(error) = check_name(tenant) {
                return bad(key, error.to_string());
            }
        }
        self.access.check_issuers()?;
        self.operator()?;
        self.alertmanagers()?;
        self.object_store.check()?;
        if self.node.name.is_empty() || self.node.name.len() > 200 || self.node.name.contains(char::is_whitespace) {
            return bad("node.name", format!("{:?} must have 1 to 200 characters and no spaces", self.node.name));
        }
        let secrets =
            [self.access.token_file.as_os_str(), self.cluster.key_file.as_os_str(), self.cluster.key.as_ref()];
        if self.access.first_mode == FirstMode::Required && secrets.iter().all(|secret| secret.is_empty()) {
            let reason = "`required` needs access.token_file or cluster.key, to make the first token with";
            return bad("access.first_mode", reason.into());
        }
        // 0 asks for half of the machine's memory.
        if (1..128 << 20).contains(&self.node.memory_bytes) {
            return bad("node.memory_bytes", format!("{} must be at least 128 MiB", self.node.memory_bytes));
        }
        if let Some(error) = self.cluster.join.iter().find_map(|entry| Source::parse(entry).err()) {
            return bad("cluster.join", error.to_string());
        }
        for (key, seconds, least, most) in [
            ("storage.retention_s", self.storage.retention_s, 1, SECONDS_MAX),
            ("access.audit_retention_s", self.access.audit_retention_s, 1, SECONDS_MAX),
            ("storage.head_age_s", self.storage.head_age_s, 1, SECONDS_MAX),
            ("limits.query_timeout_s", self.limits.query_timeout_s, 0, SECONDS_MAX),
            ("limits.future_s", self.limits.future_s, 0, AHEAD_MAX_S),
            ("node.stop_grace_s", self.node.stop_grace_s, 1, SECONDS_MAX),
            ("telemetry.interval_s", self.telemetry.interval_s, 1, SECONDS_MAX),
            ("spread.after_s", self.spread.after_s, 3, SECONDS_MAX),
            ("spread.lead_s", self.spread.lead_s, 1, AHEAD_MAX_S),
            ("ha.failover_s", self.ha.failover_s, 1, SECONDS_MAX),
            ("ha.renew_s", self.ha.renew_s, 0, SECONDS_MAX),
        ] {
            if !(least..=most).contains(&seconds) {
                return bad(key, format!("{seconds} is not between {least} and {most} seconds"));
            }
        }
        let NodeConfig { stop_delay_s, stop_grace_s, .. } = self.node;
        if stop_delay_s >= stop_grace_s {
            let reason =
                format!("{stop_delay_s} is not less than node.stop_grace_s ({stop_grace_s}), which ends the process");
            return bad("node.stop_delay_s", reason);
        }
        if let Some((tenant, seconds)) = self.retention.tenants_s.iter().find(|(_, s)| **s > SECONDS_MAX) {
            return bad(
                "retention.tenants_s",
                format!("{seconds} of {tenant:?} must be at most {SECONDS_MAX} seconds"),
            );
        }
        if !(1..=QUERY_SAMPLES_MAX).contains(&self.limits.query_samples) {
            let samples = self.limits.query_samples;
            return bad("limits.query_samples", format!("{samples} is not between 1 and {QUERY_SAMPLES_MAX}"));
        }
        if !OTLP_BYTES.contains(&self.limits.otlp_bytes) {
            return bad("limits.otlp_bytes", format!("{} is not between 1 MiB and 1 GiB", self.limits.otlp_bytes));
        }
        if !SPAN_ATTRIBUTE_BYTES.contains(&self.limits.span_attribute_bytes) {
            let bytes = self.limits.span_attribute_bytes;
            return bad("limits.span_attribute_bytes", format!("{bytes} is not between 1 KiB and 512 KiB"));
        }
        if self.ha.renew_s >= self.ha.failover_s {
            return bad("ha.renew_s", format!("{} must be less than ha.failover_s", self.ha.renew_s));
        }
        if self.ha.cluster_label.is_empty() || self.ha.replica_label.is_empty() {
            return bad("ha.replica_label", "ha.cluster_label and ha.replica_label must not be empty".into());
        }
        if self.cluster.shards == 0 || self.cluster.shards > 4096 {
            return bad("cluster.shards", format!("{} is not between 1 and 4096", self.cluster.shards));
        }
        if ![1, 3, 5].contains(&self.cluster.replication_factor) {
            return bad("cluster.replication_factor", format!("{} must be 1, 3 or 5", self.cluster.replication_factor));
        }
        if self.storage.wal_bytes < 256 << 20 {
            return bad("storage.wal_bytes", format!("{} must be at least 256 MiB", self.storage.wal_bytes));
        }
        let windows = &self.compaction.windows_s;
        if !windows.is_sorted_by(|a, b| a < b) || !windows.iter().all(|s| (1..=SECONDS_MAX).contains(s)) {
            return bad("compaction.windows_s", format!("{windows:?} must be numbers of seconds in rising order"));
        }
        if self.scrub.bytes_per_second == 0 {
            return bad("scrub.bytes_per_second", "0 must be at least 1".into());
        }
        if !["text", "json"].contains(&self.telemetry.log_format.as_str()) {
            return bad("telemetry.log_format", format!("{:?} must be text or json", self.telemetry.log_format));
        }
        Ok(())
    }
}
