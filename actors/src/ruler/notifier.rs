//! Alerts on their way to the Alertmanagers that the configuration names.
//!
//! Each Alertmanager has a queue with the newest state of each alert, and a sender that empties it. The notifier
//! evaluates no rule and remembers no alert that has been accepted.
pub(super) mod client;
mod delivery;
mod group;
mod message;
mod origin;
mod queue;
mod sender;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use arc_swap::ArcSwap;
use delivery::Tickets;
use group::Group;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use trine_collect::config::{AlertingConfig, AlertmanagerConfig};
use trine_collect::discovery::Labels;
use trine_collect::http::HttpError;
use trine_collect::relabel::Rule;
use trine_query::rules::status::Alertmanagers;
use trine_store::fair::Report;

use super::lines::Lines;

pub(crate) use delivery::Delivery;
pub(crate) use message::Notification;
pub(crate) use origin::{EXPORTED_TENANT, Origin, TENANT};
pub(crate) use queue::QueueLimits;
pub(crate) use sender::BATCH_ALERTS_MAX;

/// Configuration in force.
#[derive(Default)]
struct Current {
    external_labels: Labels,
    /// Rules for all alerts. Those of a group follow.
    alert_relabel_configs: Vec<Rule>,
    groups: Vec<Arc<Group>>,
}

impl Current {
    /// The alert as all groups with one value of `tenant_header` get it. `None` if relabelling drops it.
    fn relabelled(&self, mut alert: Notification, tenant_header: bool) -> Option<Notification> {
        alert.origin.is_named &= !tenant_header;
        alert.origin.name(&mut alert.labels);
        for (name, value) in &self.external_labels {
            alert.labels.entry(name.clone()).or_insert_with(|| value.clone());
        }
        // Without rules, relabelling only drops empty values. It would copy all labels for that.
        if !self.alert_relabel_configs.is_empty() || alert.labels.values().any(String::is_empty) {
            alert.labels = alert.origin.relabelled(&alert.labels, &self.alert_relabel_configs)?;
        }
        Some(alert)
    }

    /// Hands alerts to the groups with one value of `tenant_header`.
    fn push(&self, alerts: Vec<Notification>, tenant_header: bool, tickets: &Tickets) {
        let groups = self.groups.iter().enumerate().filter(|(_, group)| group.config.tenant_header == tenant_header);
        if groups.clone().next().is_none() {
            return;
        }
        let mut batch = Vec::with_capacity(alerts.len());
        for (i, alert) in alerts.into_iter().enumerate() {
            match self.relabelled(alert, tenant_header) {
                Some(alert) => batch.push((i, alert)),
                None => groups.clone().for_each(|(number, _)| tickets.ticket(i, number).accept()),
            }
        }
        for (number, group) in groups {
            group.push(batch.iter().map(|(i, alert)| (alert, tickets.ticket(*i, number))));
        }
    }
}

/// Sends alerts to any number of Alertmanagers.
pub(crate) struct Notifier {
    limits: QueueLimits,
    current: ArcSwap<Current>,
    /// Signals that a queue has shrunk, that an Alertmanager has answered or failed, or that there are other Alertmanagers.
    changed: Arc<Notify>,
    /// Groups of rules that wait for room.
    waiting: Lines,
}

impl Notifier {
    /// A notifier without Alertmanagers. The limits hold for the queue of each one.
    pub(crate) fn new(limits: QueueLimits) -> Self {
        Self { limits, current: ArcSwap::default(), changed: Arc::default(), waiting: Lines::new(1) }
    }

    /// Puts a configuration in force. Groups with an error are left out, and the last error is returned.
    ///
    /// Alerts get the external labels unless they have labels of the same names. Groups of Alertmanagers whose settings
    /// stay the same keep their queues. Alerts in the queues of other groups are given up, so their callers send them
    /// again. Groups that Trine cannot send to are left out.
    pub(crate) fn apply(&self, external_labels: &Labels, alerting: &AlertingConfig) -> Result<(), HttpError> {
        let mut before = self.current.load().groups.clone();
        let mut group = |config: &AlertmanagerConfig| match before.iter().position(|group| group.config == *config) {
            Some(known) => Ok(before.swap_remove(known)),
            None => Group::start(config, self.limits, self.changed.clone()).map(Arc::new),
        };
        let usable = alerting.alertmanagers.iter().filter(|config| config.reason().is_none());
        let mut error = None;
        let groups = usable.filter_map(|config| group(config).map_err(|why| error = Some(why)).ok()).collect();
        self.current.store(Arc::new(Current {
            external_labels: external_labels.clone(),
            alert_relabel_configs: alerting.alert_relabel_configs.clone(),
            groups,
        }));
        self.changed.notify_waiters();
        error.map_or(Ok(()), Err)
    }

    /// Adds alerts to the queue of every Alertmanager, on this thread. The delivery tells which ones were accepted.
    ///
    /// A group has accepted an alert as soon as one of its Alertmanagers has, because they form a cluster. A group
    /// without any Alertmanager accepts nothing.
    pub(crate) fn send(&self, alerts: Vec<Notification>) -> Delivery {
        let current = self.current.load_full();
        let (delivery, tickets) = Delivery::new(alerts.len(), current.groups.len());
        if current.groups.iter().any(|group| group.config.tenant_header) {
            current.push(alerts.clone(), true, &tickets);
        }
        current.push(alerts, false, &tickets);
        delivery
    }

    /// Waits, at most until the deadline, while the tenant crowds the queues of a group.
    pub(crate) async fn room(&self, tenant: &str, deadline: Instant) {
        // A long row of batches must not keep the thread.
        tokio::task::yield_now().await;
        if Instant::now() >= deadline || !self.is_crowded_by(tenant) {
            return;
        }
        let room = async {
            let _front = self.waiting.front(tenant).await;
            loop {
                let changed = self.changed.notified();
                if !self.is_crowded_by(tenant) {
                    return;
                }
                changed.await;
            }
        };
        timeout_at(deadline, room).await.unwrap_or_default();
    }

    fn is_crowded_by(&self, tenant: &str) -> bool {
        self.current.load().groups.iter().any(|group| group.is_crowded_by(tenant))
    }

    /// The waiting and dropped alerts of each tenant, at the Alertmanager that has the most.
    pub(crate) fn report(&self) -> Report {
        let mut all = Report { capacity: self.limits.alerts as u64, ..Report::default() };
        for members in self.current.load().groups.iter().map(|group| group.members()) {
            for (tenant, of_queue) in members.active.values().flat_map(|sender| sender.mailbox.queue().report().tenants)
            {
                let most = all.tenants.entry(tenant).or_default();
                most.used = most.used.max(of_queue.used);
                most.refusals = most.refusals.max(of_queue.refusals);
            }
        }
        all
    }

    /// Returns a tenant's client for each group of Alertmanagers.
    pub(super) fn clients(&self, tenant: &str) -> Vec<client::Client> {
        let current = self.current.load_full();
        let client = |group: &Arc<Group>| client::Client {
            current: current.clone(),
            group: group.clone(),
            tenant: tenant.to_owned(),
            is_changing: false,
        };
        current.groups.iter().map(client).collect()
    }

    /// URLs of all Alertmanagers.
    pub(crate) fn alertmanagers(&self) -> Alertmanagers {
        let mut all = Alertmanagers::default();
        for members in self.current.load().groups.iter().map(|group| group.members()) {
            all.active.extend(members.active.keys().cloned());
            all.dropped.extend(members.dropped.iter().cloned());
        }
        all
    }

    /// URLs of the Alertmanagers whose last request has failed.
    pub(crate) fn failing(&self) -> Vec<String> {
        let mut urls = Vec::new();
        for members in self.current.load().groups.iter().map(|group| group.members()) {
            let failing = members.active.iter().filter(|(_, sender)| sender.mailbox.is_failing.load(Relaxed));
            urls.extend(failing.map(|(url, _)| url.clone()));
        }
        urls
    }

    /// Counters behind the metrics `prometheus_notifications_…`, one entry for each active Alertmanager.
    pub(crate) fn counts(&self) -> Vec<AlertmanagerCounts> {
        let groups = self.current.load().groups.iter().map(|group| group.members()).collect::<Vec<_>>();
        let members = groups.iter().flat_map(|members| &members.active);
        let counts = |(url, sender): (&String, &Arc<sender::Sender>)| {
            let sender::Counts { sent, errors, requests, latency_us } = &sender.mailbox.counts;
            let (queue_length, dropped) = {
                let queue = sender.mailbox.queue();
                (queue.len(), queue.dropped())
            };
            AlertmanagerCounts {
                url: url.clone(),
                sent: sent.load(Relaxed),
                errors: errors.load(Relaxed),
                dropped,
                queue_length,
                queue_capacity: self.limits.alerts,
                requests: requests.load(Relaxed),
                latency_seconds: latency_us.load(Relaxed) as f64 / 1e6,
            }
        };
        members.map(counts).collect()
    }
}

/// Counters of one Alertmanager since its discovery.
#[derive(Clone, Debug, PartialEq)]
pub struct AlertmanagerCounts {
    pub url: String,
    /// Alerts of all requests, failed ones included.
    pub sent: u64,
    /// Alerts of failed requests.
    pub errors: u64,
    /// Alerts that left the queue because it was full or because they had expired.
    pub dropped: u64,
    pub queue_length: usize,
    pub queue_capacity: usize,
    pub requests: u64,
    /// Time of all requests.
    pub latency_seconds: f64,
}

#[cfg(test)]
mod tests;
