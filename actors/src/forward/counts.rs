//! Metrics and troubles of forwarding. Most metrics have Prometheus' names, because the alerts of its mixin read them.
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use trine_collect::scrape::CountRow;
use trine_store::model::signal::key_hash;
use trine_store::tsdb::Batch;

use super::Forwarder;
use super::receiver::Receiver;
use super::requests::Amount;
use super::suspects::Suspects;
use crate::host::clock::unix_ms;
use crate::rpc::proto::{EntryFailure, ProgressRequest};

/// Time for which the status pages show a trouble.
pub(super) const TROUBLE_FOR: Duration = Duration::from_secs(60);
/// An entry counts as failing if it is further behind, as for the alert.
const BEHIND_MS_MAX: i64 = 300_000;

/// The state of one receiver on this node. Plain numbers count float samples, unless their names say otherwise.
#[derive(Default)]
pub(super) struct State {
    /// Position of each shard that this node leads, in Unix ms.
    pub(super) sent_ms: BTreeMap<u32, i64>,
    /// Time of the first failed read of each shard with damaged blocks.
    pub(super) lost_since: BTreeMap<u32, Instant>,
    /// Time at which the entry has last led to this cluster.
    pub(super) looped: Option<Instant>,
    /// The last loss or failed read, with the time until which it is shown.
    pub(super) trouble: Option<(Instant, String)>,
    /// The same for a request that waits for its retry.
    pub(super) retry: Option<(Instant, String)>,
    pub(super) suspects: Suspects,
    /// Range and batches of each shard's last stretch that was opened for a gathering node.
    pub(super) batches: BTreeMap<u32, ((i64, i64), Vec<Batch>)>,
    pub(super) logged: Option<Instant>,
    pub(super) accepted: Amount,
    pub(super) failed: Amount,
    pub(super) retried: u64,
    pub(super) repeated: u64,
    pub(super) dropped: u64,
    pub(super) too_old: u64,
    pub(super) custom_histograms: u64,
    pub(super) metadata: u64,
    pub(super) metadata_failed: u64,
    pub(super) requests: u64,
    pub(super) request_time: Duration,
    bytes: u64,
}

impl State {
    pub(super) fn accept(&mut self, amount: Amount, bytes: usize) {
        self.accepted += amount;
        self.bytes += bytes as u64;
        self.looped = None;
    }

    pub(super) fn slowest_ms(&self) -> Option<i64> {
        self.sent_ms.values().min().copied()
    }

    /// Continues "remote_write to URL". `due_ms` is the time up to which the samples should be sent.
    pub(super) fn failure(&self, due_ms: Option<i64>) -> Option<String> {
        if let Some((_, text)) = self.retry.iter().chain(&self.trouble).find(|(until, _)| Instant::now() < *until) {
            return Some(text.clone());
        }
        let behind_ms = due_ms? - self.slowest_ms()?;
        let is_behind = behind_ms > BEHIND_MS_MAX && self.looped.is_none();
        is_behind.then(|| format!("is {} minutes behind; see docs/operations/remote-write.md", behind_ms / 60_000))
    }
}

impl Forwarder {
    /// The metrics of this node. There are none without an entry.
    pub(crate) fn counts(&self) -> Vec<CountRow> {
        let configured = self.configured.load();
        let now_s = unix_ms() as f64 / 1000.0;
        let delay_s = self.delay_ms() as f64 / 1000.0;
        let sending = configured.receivers.iter().filter(|receiver| receiver.state().looped.is_none());
        let mut rows: Vec<CountRow> = sending.flat_map(|receiver| rows_of(receiver, now_s, delay_s)).collect();
        if !rows.is_empty() || !configured.problems.is_empty() {
            rows.extend([
                ("prometheus_remote_storage_highest_timestamp_in_seconds", Vec::new(), now_s),
                ("trine_remote_write_late_samples_total", Vec::new(), self.late().count() as f64),
                ("trine_remote_write_unusable_entries", Vec::new(), configured.problems.len() as f64),
            ]);
        }
        rows
    }

    /// A sentence for each entry that is wrong, or whose receiver fails on this node.
    pub(crate) fn failures(&self) -> Vec<EntryFailure> {
        let configured = self.configured.load();
        let due_ms = self.now_ms().map(|now_ms| now_ms - self.delay_ms());
        let failing = configured.receivers.iter().filter_map(|receiver| {
            let text = receiver.state().failure(due_ms)?;
            Some(EntryFailure {
                id: receiver.id,
                text: format!("remote_write to {} {text}", receiver.config.shown_url()),
            })
        });
        let wrong = |text: &String| EntryFailure { id: key_hash("", text.as_bytes()), text: text.clone() };
        configured.problems.iter().map(wrong).chain(failing).collect()
    }

    /// A sentence for each entry that fails on any node. Each node sends other series, or none.
    pub(crate) async fn failures_of_all(&self) -> Vec<String> {
        if self.configured.load().section.is_empty() {
            return Vec::new();
        }
        let replies = self.context.ask_each(self.context.live_others(), &ProgressRequest::default()).await;
        let others = replies.into_iter().filter_map(|(_, reply)| reply.ok()).flat_map(|reply| reply.failures);
        let by_entry: BTreeMap<u64, String> = others.chain(self.failures()).map(|one| (one.id, one.text)).collect();
        by_entry.into_values().collect()
    }
}

fn rows_of(receiver: &Receiver, now_s: f64, delay_s: f64) -> Vec<CountRow> {
    let config = &receiver.config;
    let name = if config.name.is_empty() { format!("{:06x}", receiver.id >> 40) } else { config.name.clone() };
    let labels = [("remote_name", name), ("url", config.shown_url())];
    let state = receiver.state();
    let counts = [
        ("prometheus_remote_storage_samples_total", state.accepted.samples),
        ("prometheus_remote_storage_samples_failed_total", state.failed.samples),
        ("prometheus_remote_storage_samples_retried_total", state.retried),
        ("prometheus_remote_storage_histograms_total", state.accepted.histograms),
        ("prometheus_remote_storage_histograms_failed_total", state.failed.histograms),
        ("prometheus_remote_storage_exemplars_total", state.accepted.exemplars),
        ("prometheus_remote_storage_exemplars_failed_total", state.failed.exemplars),
        ("prometheus_remote_storage_metadata_total", state.metadata),
        ("prometheus_remote_storage_metadata_failed_total", state.metadata_failed),
        ("prometheus_remote_storage_bytes_total", state.bytes),
        ("prometheus_remote_storage_sent_batch_duration_seconds_count", state.requests),
        ("trine_remote_write_repeated_samples_total", state.repeated),
    ];
    let mut values = counts.map(|(name, count)| (name, count as f64)).to_vec();
    values.push(("prometheus_remote_storage_sent_batch_duration_seconds_sum", state.request_time.as_secs_f64()));
    if let Some(sent_s) = state.slowest_ms().map(|sent_ms| sent_ms as f64 / 1000.0) {
        values.extend([
            ("prometheus_remote_storage_queue_highest_timestamp_seconds", now_s),
            ("prometheus_remote_storage_queue_highest_sent_timestamp_seconds", sent_s),
            ("trine_remote_write_behind_seconds", (now_s - delay_s - sent_s).max(0.0)),
        ]);
    }
    let dropped = [
        ("prometheus_remote_storage_samples_dropped_total", "dropped_series", state.dropped),
        ("prometheus_remote_storage_samples_dropped_total", "too_old", state.too_old),
        ("prometheus_remote_storage_histograms_dropped_total", "nhcb_in_rw1_not_supported", state.custom_histograms),
    ];
    let dropped = dropped
        .map(|(name, reason, count)| (name, [&[("reason", reason.to_owned())], &labels[..]].concat(), count as f64));
    values.into_iter().map(|(name, value)| (name, labels.to_vec(), value)).chain(dropped).collect()
}
