//! Notifications of a node: each lasts as long as its trouble. `prom::notifications` serves them. No clock.
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::backend::{Health, Troubles};
use crate::credentials::AccessTable;
use crate::identity::Issuers;

/// Streams at a time, as many as Prometheus has.
const LISTENERS_MAX: usize = 16;
/// Time for which one ignored header keeps up its notification.
const POLICY_NOTICE_MS: i64 = 86_400_000;
const IGNORED_POLICY: &str = "Requests have the header X-Prom-Label-Policy, but they get all data of their tenant. \
    The header needs feature level 4: finish the upgrade with `trine admin upgrade finalize`.";

/// Notifications of this node, with a seat for each client that listens to them.
#[derive(Debug)]
pub(crate) struct Notifications {
    active: Mutex<Active>,
    seats: Arc<Semaphore>,
    /// Time of the last request whose header `X-Prom-Label-Policy` was ignored, Unix ms.
    ignored_policy_ms: AtomicI64,
}

impl Default for Notifications {
    fn default() -> Self {
        let seats = Arc::new(Semaphore::new(LISTENERS_MAX));
        Self { active: Mutex::default(), seats, ignored_policy_ms: AtomicI64::new(i64::MIN) }
    }
}

impl Notifications {
    /// Looks at the node, and returns what lasts.
    pub(crate) fn look(&self, health: &dyn Health, (table, issuers): (&AccessTable, &Issuers), now_ns: i64) -> Active {
        let mut texts = texts(health.ready().is_ok(), &health.troubles());
        if table.ignores_policies && self.ignored_policy_ms.load(Relaxed) > now_ns / 1_000_000 - POLICY_NOTICE_MS {
            texts.push(IGNORED_POLICY.to_owned());
        }
        texts.extend(issuers.failing().map(|name| {
            format!("This node cannot fetch the keys of the issuer {name}. It retries, and its log has the reason.")
        }));
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        active.look(texts, now_ns);
        active.clone()
    }

    pub(crate) fn note_ignored_policy(&self, now_ms: i64) {
        self.ignored_policy_ms.store(now_ms, Relaxed);
    }

    /// Takes a seat, which is free again once it is dropped; `None` when all are taken.
    pub(crate) fn seat(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.seats).try_acquire_owned().ok()
    }
}

/// A trouble that the operator should know about while it lasts. Its text identifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Notification {
    pub(crate) text: String,
    /// Time at which it was first seen, Unix ns.
    pub(crate) since_ns: i64,
}

/// Notifications that last, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Active(Vec<Notification>);

impl Active {
    /// Takes over the texts that apply at `now_ns`. Those that applied before keep their time.
    fn look(&mut self, texts: Vec<String>, now_ns: i64) {
        self.0.retain(|known| texts.contains(&known.text));
        for text in texts {
            if !self.0.iter().any(|known| known.text == text) {
                self.0.push(Notification { text, since_ns: now_ns });
            }
        }
    }

    pub(crate) fn all(&self) -> &[Notification] {
        &self.0
    }

    /// Returns the changes from `self` to `now`: endings (false) before beginnings (true).
    pub(crate) fn changes(&self, now: &Self) -> Vec<(Notification, bool)> {
        let ended = self.0.iter().filter(|n| !now.0.contains(n)).map(|n| (n.clone(), false));
        let begun = now.0.iter().filter(|n| !self.0.contains(n)).map(|n| (n.clone(), true));
        ended.chain(begun).collect()
    }
}

/// Returns a text for each trouble of a node. A text identifies its trouble, so it has no number that changes meanwhile.
fn texts(is_ready: bool, troubles: &Troubles) -> Vec<String> {
    let mut texts = Vec::new();
    if troubles.is_stopping {
        texts.push(
            "This node is stopping, and other nodes take over as leaders. It still answers requests for some seconds."
                .to_owned(),
        );
    } else if !is_ready {
        texts.push(
            "This node is starting: it opens its shards and replays its log. See /ready for its progress.".to_owned(),
        );
    } else if !troubles.leaderless.is_empty() {
        // Before and after that a node without leaders is no news.
        let shards = listed(&troubles.leaderless);
        texts.push(format!("Shards without a known leader: {shards}. Their writes and queries wait, then fail."));
    }
    if !troubles.metadata_missing.is_empty() {
        let nodes = troubles.metadata_missing.join(", ");
        texts.push(format!(
            "The cluster's metadata has no majority, so the cluster cannot change: no leader moves, no shard is repaired, no node joins. Start these nodes again: {nodes}."
        ));
    }
    texts.extend(troubles.second_cluster.clone());
    if troubles.is_disk_full {
        texts.push(
            "The disk of this node is full. The node refuses writes to shards that it leads, and still answers queries.".to_owned(),
        );
    }
    if !troubles.damaged.is_empty() {
        let shards = listed(&troubles.damaged);
        texts.push(format!(
            "Blocks of shards {shards} on this node are damaged. They stay in quarantine until they are repaired."
        ));
    }
    if troubles.is_open {
        texts.push(Troubles::OPEN_PORT.to_owned());
    }
    if troubles.is_backup_damaged {
        texts.push(Troubles::DAMAGED_BACKUP.to_owned());
    }
    if troubles.has_rules_off {
        texts.push(Troubles::NO_RULES.to_owned());
    }
    if troubles.is_halted {
        texts.push(Troubles::HALTED.to_owned());
    }
    if troubles.is_restore_unconfirmed {
        texts.push(Troubles::UNCONFIRMED_RESTORE.to_owned());
    }
    for token in &troubles.expiring {
        texts
            .push(format!("The token {token} expires within two weeks. Make another one, and give it to its clients."));
    }
    texts.extend(troubles.certificates.iter().map(|warning| format!("TLS: {warning}.")));
    if !troubles.other_files.is_empty() {
        let nodes = troubles.other_files.join(", ");
        texts.push(format!(
            "Prometheus' configuration or its rule files on {nodes} differ from those of this node. Give all nodes the same files, because each has a part of the groups and targets."
        ));
    }
    for url in &troubles.alertmanagers {
        texts.push(format!(
            "The Alertmanager {url} has not accepted the last alerts of this node. The node retries, and its log has the reason."
        ));
    }
    texts.extend(troubles.expiry.iter().cloned());
    texts.extend(idle_jobs(troubles));
    if troubles.lacks_compression {
        texts.push(
            "Some connections to other zones are not compressed, because compression would take over 10 % of the memory \
             budget. Give this node more memory."
                .to_owned(),
        );
    }
    texts.extend(troubles.scraping.iter().map(|trouble| format!("Scraping: {trouble}.")));
    if let Some(shard) = troubles.restless {
        texts.push(format!(
            "Shard {shard} has moved three times within a day, so nothing is balanced by itself until the day is over."
        ));
    }
    if let Some(error) = &troubles.configuration {
        texts.push(format!(
            "Prometheus' configuration cannot be used, so the old one stays in force if there is one: {error}"
        ));
    }
    texts
}

/// Returns texts that name the jobs of Prometheus' configuration that do not run.
pub(crate) fn idle_jobs(troubles: &Troubles) -> Vec<String> {
    let text =
        |(job, reason): &(String, String)| format!("{job:?} in Prometheus' configuration does not run: {reason}");
    troubles.unsupported.iter().map(text).collect()
}

fn listed(shards: &[u32]) -> String {
    shards.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(active: &mut Active, texts: &[&str], now_ns: i64) {
        active.look(texts.iter().map(|t| (*t).to_owned()).collect(), now_ns);
    }

    fn seen(active: &Active) -> Vec<(&str, i64)> {
        active.all().iter().map(|n| (n.text.as_str(), n.since_ns)).collect()
    }

    #[test]
    fn what_lasts_keeps_its_date() {
        let mut active = Active::default();
        look(&mut active, &["b"], 1);
        look(&mut active, &["a", "b"], 2);
        assert_eq!(seen(&active), [("b", 1), ("a", 2)]);
        look(&mut active, &["a"], 3);
        look(&mut active, &["a", "b"], 4);
        assert_eq!(seen(&active), [("a", 2), ("b", 4)], "b ended in between");
    }

    #[test]
    fn who_was_told_hears_of_changes_only() {
        let (mut now, nothing) = (Active::default(), Active::default());
        look(&mut now, &["a", "b"], 1);
        let told = now.clone();
        let changes = |from: &Active, to: &Active| -> Vec<(String, i64, bool)> {
            from.changes(to).into_iter().map(|(n, is_active)| (n.text, n.since_ns, is_active)).collect()
        };
        assert_eq!(changes(&nothing, &now), [("a".to_owned(), 1, true), ("b".to_owned(), 1, true)]);
        assert_eq!(changes(&told, &now), []);
        look(&mut now, &["b", "c"], 2);
        assert_eq!(changes(&told, &now), [("a".to_owned(), 1, false), ("c".to_owned(), 2, true)]);
        look(&mut now, &[], 3);
        look(&mut now, &["a"], 4);
        // It ended and began again while nobody looked.
        assert_eq!(
            changes(&told, &now),
            [("a".to_owned(), 1, false), ("b".to_owned(), 1, false), ("a".to_owned(), 4, true)]
        );
    }

    #[test]
    fn texts_say_what_is_wrong() {
        let leaderless = Troubles { leaderless: vec![3, 7], ..Troubles::default() };
        let worst = Troubles { is_stopping: true, is_disk_full: true, damaged: vec![1], ..leaderless.clone() };
        for (is_ready, troubles, parts) in [
            (true, Troubles::default(), &[][..]),
            (false, Troubles::default(), &["is starting"]),
            (true, leaderless.clone(), &["without a known leader: 3, 7."]),
            (false, leaderless, &["is starting"]),
            (
                true,
                Troubles { metadata_missing: vec!["n1".to_owned(), "n3".to_owned()], ..Troubles::default() },
                &["no majority, so the cluster cannot change"],
            ),
            (
                true,
                Troubles { configuration: Some("a.yml: line 3".to_owned()), ..Troubles::default() },
                &["stays in force if there is one: a.yml: line 3"],
            ),
            (true, Troubles { expiring: vec!["ops".to_owned()], ..Troubles::default() }, &["token ops expires"]),
            (true, Troubles { scraping: vec!["no room".to_owned()], ..Troubles::default() }, &["Scraping: no room."]),
            (true, Troubles { lacks_compression: true, ..Troubles::default() }, &["are not compressed"]),
            (true, Troubles { is_restore_unconfirmed: true, ..Troubles::default() }, &["trine backup confirm"]),
            (true, Troubles { alertmanagers: vec!["a".to_owned()], ..Troubles::default() }, &["Alertmanager a has"]),
            (true, Troubles { is_open: true, ..Troubles::default() }, &["the same cluster.key"]),
            (
                false,
                worst,
                &["is stopping", "The disk of this node is full", "Blocks of shards 1 on this node are damaged"],
            ),
        ] {
            let texts = texts(is_ready, &troubles);
            assert_eq!(texts.len(), parts.len(), "{texts:?}");
            for (text, part) in texts.iter().zip(parts) {
                assert!(text.contains(part), "{text}");
            }
        }
    }
}
