//! One group of Alertmanagers: a section of the configuration, whose members get the same alerts.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arc_swap::ArcSwap;
use http::Uri;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::warn;
use trine_collect::config::AlertmanagerConfig;
use trine_collect::discovery::{ADDRESS, Discoverer, Found, Labels};
use trine_collect::http::{HttpClient, HttpError};
use trine_collect::relabel::{LabelPairs, Rule, relabel};
use trine_protocol::tenant::TENANT_HEADER;

use super::delivery::Ticket;
use super::message::{Message, Notification};
use super::queue::{QueueLimits, Waiting};
use super::sender::Sender;
use crate::ruler::PANICS;

/// Labels by which relabelling changes the URL of an Alertmanager.
const SCHEME: &str = "__scheme__";
const PATH: &str = "__alerts_path__";

/// Alertmanagers that a group has now.
#[derive(Default)]
pub(super) struct Members {
    /// By URL.
    pub(super) active: BTreeMap<String, Arc<Sender>>,
    /// URLs that relabelling dropped.
    pub(super) dropped: Vec<String>,
}

/// A group whose members are discovered as long as it exists.
pub(super) struct Group {
    pub(super) config: AlertmanagerConfig,
    pub(super) client: Arc<HttpClient>,
    /// Places for reads, whose answers may be large. Changes have their own, so that open pages never delay a silence.
    pub(super) reading: Semaphore,
    pub(super) changing: Semaphore,
    /// Position of the member that gets these requests first. It moves on after each failure.
    pub(super) preferred: AtomicUsize,
    members: Arc<ArcSwap<Members>>,
    _task: JoinSet<()>,
}

impl Group {
    /// Begins to discover the members. Static ones are there at once.
    pub(super) fn start(
        config: &AlertmanagerConfig,
        limits: QueueLimits,
        changed: Arc<Notify>,
    ) -> Result<Self, HttpError> {
        let mut http = config.http.clone();
        if config.tenant_header {
            // A fixed tenant beside the real one could take the alerts of all.
            http.http_headers.retain(|name, _| !name.eq_ignore_ascii_case(TENANT_HEADER));
        }
        let client = Arc::new(HttpClient::new(&http)?);
        let members = Arc::new(ArcSwap::default());
        let discoverer = Discoverer::start(&config.discovery);
        let mut found = discoverer.found();
        let update =
            Update { config: config.clone(), limits, client: client.clone(), members: members.clone(), changed };
        update.run(&found.borrow_and_update());
        let mut task = JoinSet::new();
        task.spawn(async move {
            let _discoverer = discoverer;
            while found.changed().await.is_ok() {
                let found = found.borrow_and_update().clone();
                // After a panic, the members stay until the next change.
                PANICS.contain(async { update.run(&found) }).await;
            }
        });
        Ok(Self {
            config: config.clone(),
            client,
            reading: Semaphore::new(2),
            changing: Semaphore::new(1),
            preferred: AtomicUsize::new(0),
            members,
            _task: task,
        })
    }

    pub(super) fn members(&self) -> Arc<Members> {
        self.members.load_full()
    }

    /// Whether the tenant crowds the queue of each member that works. A dead or slow member alone holds up no alert.
    pub(super) fn is_crowded_by(&self, tenant: &str) -> bool {
        let members = self.members();
        let mailboxes = members.active.values().map(|sender| &sender.mailbox);
        let mut working = mailboxes.filter(|mailbox| !mailbox.is_failing.load(Ordering::Relaxed)).peekable();
        working.peek().is_some() && working.all(|mailbox| mailbox.queue().is_crowded_by(tenant))
    }

    /// Adds alerts to the queues of all members. Relabelling may drop an alert, which then counts as accepted.
    pub(super) fn push<'a>(&self, alerts: impl Iterator<Item = (&'a Notification, Ticket)>) {
        let now = Instant::now();
        let mut messages = Vec::new();
        for (alert, ticket) in alerts {
            let rules = &self.config.alert_relabel_configs;
            let message = if rules.is_empty() {
                Message::new(alert)
            } else {
                let Some(labels) = alert.origin.relabelled(&alert.labels, rules) else {
                    ticket.accept();
                    continue;
                };
                Message::new(&Notification { labels, ..alert.clone() })
            };
            match message {
                Ok(message) => messages.push((Arc::new(message), ticket)),
                Err(error) => warn!(%error, "an alert cannot be written as JSON"),
            }
        }
        let waiting = |(message, ticket): &(Arc<Message>, Ticket)| Waiting {
            message: message.clone(),
            tickets: vec![ticket.clone()],
            expires: now + message.lifetime,
            is_tried: false,
        };
        for member in self.members().active.values() {
            member.mailbox.push(messages.iter().map(waiting));
        }
    }
}

/// Change of the members to those that discovery has found.
struct Update {
    config: AlertmanagerConfig,
    limits: QueueLimits,
    client: Arc<HttpClient>,
    members: Arc<ArcSwap<Members>>,
    changed: Arc<Notify>,
}

impl Update {
    /// Members that stay keep their queues.
    fn run(&self, found: &Found) {
        let before = self.members.load();
        let mut members = Members::default();
        for labels in found.groups().flat_map(|group| group.targets().collect::<Vec<_>>()) {
            let (labels, is_active) = self.place(labels);
            let url = url(&labels);
            if !is_active {
                members.dropped.push(url);
                continue;
            }
            let Ok(uri) = url.parse::<Uri>() else {
                warn!(url, "an Alertmanager has no valid URL");
                continue;
            };
            let start =
                || Arc::new(Sender::start(uri, self.client.clone(), &self.config, self.limits, self.changed.clone()));
            let known = before.active.get(&url).cloned();
            members.active.entry(url).or_insert_with(|| known.unwrap_or_else(start));
        }
        self.members.store(Arc::new(members));
        self.changed.notify_waiters();
    }

    /// Labels of a target after relabelling, or those before it and `false` if relabelling drops the target.
    fn place(&self, mut labels: Labels) -> (Labels, bool) {
        let prefix = self.config.path_prefix.trim_matches('/');
        let separator = if prefix.is_empty() { "" } else { "/" };
        let path = format!("{separator}{prefix}/api/{}/alerts", self.config.api_version);
        labels.entry(SCHEME.to_owned()).or_insert_with(|| self.config.scheme.clone());
        labels.entry(PATH.to_owned()).or_insert(path);
        match relabelled(&labels, &self.config.relabel_configs) {
            Some(labels) => (labels, true),
            None => (labels, false),
        }
    }
}

/// Labels after relabelling. `None` if a rule drops them.
pub(super) fn relabelled(labels: &Labels, rules: &[Rule]) -> Option<Labels> {
    let mut pairs = LabelPairs::default();
    labels.iter().for_each(|(name, value)| pairs.push(name, value));
    let is_kept = relabel(rules, &mut pairs);
    is_kept.then(|| pairs.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn url(labels: &Labels) -> String {
    let [scheme, address, path] = [SCHEME, ADDRESS, PATH].map(|name| labels.get(name).map_or("", String::as_str));
    format!("{scheme}://{address}{path}")
}
