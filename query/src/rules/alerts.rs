//! States of a rule's alerts, from one evaluation to the next.
use std::collections::BTreeMap;

use trine_store::model::Labels;

use super::group::Alert;
use super::hold::Hold;
use super::status::{AlertState, AlertStatus};

/// Time for which an ended alert is kept, so that Alertmanagers that missed its end hear of it.
pub const RESOLVED_KEPT_MS: i64 = 15 * 60 * 1000;

/// Shortest time that a pending alert still pends after a pause.
const GRACE_MS: i64 = 10 * 60 * 1000;

/// One alert. All times are Unix ms.
#[derive(Clone, Debug, PartialEq)]
pub struct ActiveAlert {
    pub annotations: BTreeMap<String, String>,
    pub value: f64,
    /// Evaluation since which the expression holds.
    pub active_ms: i64,
    /// Evaluation at which the alert fired.
    pub fired_ms: Option<i64>,
    /// Evaluation since which the alert fires only because of `keep_firing_for`.
    pub kept_since_ms: Option<i64>,
    /// Evaluation at which the alert ended.
    pub resolved_ms: Option<i64>,
    /// Whether every Alertmanager has the newest state.
    pub is_sent: bool,
    /// Whether the alert goes on without a result, because its data have a hole.
    pub is_held: bool,
}

impl ActiveAlert {
    pub fn state(&self) -> AlertState {
        match (self.resolved_ms, self.fired_ms) {
            (Some(_), _) => AlertState::Inactive,
            (None, Some(_)) => AlertState::Firing,
            (None, None) => AlertState::Pending,
        }
    }

    /// Whether the alert waits for a result before it is sent. Alertmanagers do not have it, and it may have ended in the hole.
    pub fn is_dormant(&self) -> bool {
        self.is_held && !self.is_sent
    }

    /// Whether Alertmanagers should hear of the alert at an evaluation: when it fires and ends, and then in intervals, because an
    /// Alertmanager forgets an alert that it does not hear of.
    pub fn is_due(&self, evaluation_ms: i64, previous_ms: i64, resend_ms: i64) -> bool {
        let is_unsent = !self.is_sent && self.state() != AlertState::Pending;
        is_unsent || self.is_scheduled(evaluation_ms, previous_ms, resend_ms)
    }

    /// The same without the retries of an alert that an Alertmanager has not accepted.
    pub fn is_scheduled(&self, evaluation_ms: i64, previous_ms: i64, resend_ms: i64) -> bool {
        let Some(changed_ms) = self.resolved_ms.or(self.fired_ms) else { return false };
        let resends = |at_ms: i64| (at_ms - changed_ms).div_euclid(resend_ms.max(1));
        previous_ms < changed_ms || resends(evaluation_ms) > resends(previous_ms)
    }

    pub fn status(&self, labels: &Labels) -> AlertStatus {
        let mut annotations = Vec::with_capacity(self.annotations.len());
        annotations.extend(self.annotations.iter().map(|(name, text)| (name.clone(), text.clone())));
        AlertStatus {
            labels: labels.clone(),
            annotations,
            state: self.state(),
            active_at_ms: self.active_ms,
            keep_firing_since_ms: self.kept_since_ms,
            value: self.value,
        }
    }
}

/// Alerts of one rule, by labels.
pub type Alerts = BTreeMap<Labels, ActiveAlert>;

/// One element for which the expression holds, with its templates expanded.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    pub labels: Labels,
    pub annotations: BTreeMap<String, String>,
    pub value: f64,
}

/// Reason for refusing the result of an alerting rule, in the words of Prometheus.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refused {
    /// The alerts stay as they were.
    #[error("vector contains metrics with the same labelset after applying alert labels")]
    SameLabels,
    /// The rule forgets all its alerts, and sends no end.
    #[error("exceeded limit of {limit} with {count} alerts")]
    Limit { limit: usize, count: usize },
}

/// Advances the alerts of a rule by one evaluation.
pub(super) fn advance(
    alerts: &Alerts,
    found: Vec<Found>,
    rule: &Alert,
    limit: usize,
    at_ms: i64,
    hold: Hold,
) -> Result<Alerts, Refused> {
    let mut next = Alerts::new();
    for Found { labels, annotations, value } in found {
        let known = alerts.get(&labels).filter(|alert| alert.resolved_ms.is_none());
        let alert = match known {
            Some(known) => ActiveAlert { annotations, value, kept_since_ms: None, is_held: false, ..*known },
            None => ActiveAlert {
                annotations,
                value,
                active_ms: at_ms,
                fired_ms: None,
                kept_since_ms: None,
                resolved_ms: None,
                is_sent: true,
                is_held: false,
            },
        };
        if next.insert(labels, alert).is_some() {
            return Err(Refused::SameLabels);
        }
    }
    // An alert without `for` never pends.
    if hold.holds_starts && rule.for_ms == 0 {
        next.retain(|_, alert| alert.fired_ms.is_some());
    }
    for (labels, alert) in alerts {
        if !next.contains_key(labels)
            && let Some(alert) = without_result(alert, rule, at_ms, hold)
        {
            next.insert(labels.clone(), alert);
        }
    }
    let mut count = 0;
    for alert in next.values_mut().filter(|alert| alert.resolved_ms.is_none() && !alert.is_held) {
        count += 1;
        let fires_ms = alert.active_ms.saturating_add_unsigned(rule.for_ms);
        match alert.fired_ms {
            None if at_ms >= fires_ms && !hold.holds_starts => (alert.fired_ms, alert.is_sent) = (Some(at_ms), false),
            // The rule's `for` has been raised since the alert fired.
            Some(fired_ms) if fired_ms.max(at_ms) < fires_ms => {
                (alert.fired_ms, alert.kept_since_ms, alert.is_sent) = (None, None, true);
            }
            _ => {}
        }
    }
    if limit > 0 && count > limit {
        return Err(Refused::Limit { limit, count });
    }
    Ok(next)
}

/// Continues alerts whose group was not evaluated for a while, as Prometheus does after a restart.
///
/// An alert that pended for most of its time fires within [`GRACE_MS`], but not at once, so that data can arrive first. The
/// pause does not count for the others.
pub fn after_pause(alerts: &mut Alerts, rule: &Alert, last_ms: i64, now_ms: i64) {
    let for_ms = rule.for_ms as i64;
    for alert in alerts.values_mut().filter(|alert| alert.state() == AlertState::Pending) {
        let left_ms = for_ms - (last_ms - alert.active_ms);
        if left_ms <= 0 {
            continue;
        }
        alert.active_ms =
            if left_ms < GRACE_MS { now_ms + GRACE_MS - for_ms } else { alert.active_ms + now_ms - last_ms };
        alert.active_ms = alert.active_ms.min(now_ms);
    }
}

/// The alert after an evaluation at which its expression did not hold; `None` once it is forgotten.
fn without_result(alert: &ActiveAlert, rule: &Alert, at_ms: i64, hold: Hold) -> Option<ActiveAlert> {
    if let Some(ended_ms) = alert.resolved_ms {
        return (at_ms - ended_ms <= RESOLVED_KEPT_MS).then(|| alert.clone());
    }
    if hold.keeps(alert.active_ms) {
        return Some(ActiveAlert { is_held: true, ..alert.clone() });
    }
    if alert.fired_ms.is_none() || alert.is_dormant() {
        return None;
    }
    let mut alert = ActiveAlert { is_held: false, ..alert.clone() };
    if rule.keep_firing_for_ms > 0 {
        let since_ms = *alert.kept_since_ms.get_or_insert(at_ms);
        if at_ms - since_ms < rule.keep_firing_for_ms as i64 {
            return Some(alert);
        }
    }
    (alert.resolved_ms, alert.is_sent) = (Some(at_ms), false);
    Some(alert)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN: i64 = 60_000;

    fn rule(for_min: u64, keep_min: u64) -> Alert {
        let (for_ms, keep_firing_for_ms) = (for_min * MIN as u64, keep_min * MIN as u64);
        Alert { name: "a".to_owned(), for_ms, keep_firing_for_ms, ..Alert::default() }
    }

    fn found(names: &[&str]) -> Vec<Found> {
        let one = |name: &&str| Found {
            labels: Labels::from_pairs([("a", *name)]).unwrap(),
            annotations: BTreeMap::new(),
            value: 1.0,
        };
        names.iter().map(one).collect()
    }

    /// The states after each minute; `x` is a minute in which the expression holds.
    fn states(rule: &Alert, minutes: &str) -> String {
        let mut alerts = Alerts::new();
        let mut out = String::new();
        for (minute, holds) in minutes.chars().enumerate() {
            let found = found(if holds == 'x' { &["1"] } else { &[] });
            alerts = advance(&alerts, found, rule, 0, minute as i64 * MIN, Hold::NONE).unwrap();
            out.push(match alerts.values().next().map(ActiveAlert::state) {
                None => '.',
                Some(AlertState::Pending) => 'p',
                Some(AlertState::Firing) => 'F',
                Some(AlertState::Inactive) => 'r',
            });
        }
        out
    }

    #[test]
    fn an_alert_pends_fires_is_kept_and_ends() {
        for (for_min, keep_min, minutes, expected) in [
            (0, 0, "x-x-", "FrFr"),
            (2, 0, "xx-xxxx--", "pp.ppFFrr"),
            (0, 2, "x--x---", "FFFFFFr"),
            (1, 0, "xx-----------------", "pFrrrrrrrrrrrrrrrr."),
        ] {
            assert_eq!(states(&rule(for_min, keep_min), minutes), expected, "{for_min} {keep_min} {minutes}");
        }
    }

    #[test]
    fn alertmanagers_hear_of_changes_and_then_in_intervals() {
        let alerts = advance(&Alerts::new(), found(&["1"]), &rule(0, 0), 0, 10 * MIN, Hold::NONE).unwrap();
        let mut alert = alerts.into_values().next().unwrap();
        assert!(alert.is_due(10 * MIN, 9 * MIN, 2 * MIN), "it fires");
        alert.is_sent = true;
        let due: Vec<i64> = (11..16).filter(|m| alert.is_due(m * MIN, (m - 1) * MIN, 2 * MIN)).collect();
        assert_eq!(due, [12, 14]);
        alert.is_sent = false;
        assert!(alert.is_due(15 * MIN, 14 * MIN, 2 * MIN), "an Alertmanager did not take it");
        alert.fired_ms = None;
        assert!(!alert.is_due(15 * MIN, 14 * MIN, 2 * MIN), "it is pending");
    }

    #[test]
    fn pending_alerts_continue_after_a_pause() {
        let after = |for_min: u64, pended_min: i64| {
            let mut alerts = advance(&Alerts::new(), found(&["1"]), &rule(for_min, 0), 0, 0, Hold::NONE).unwrap();
            after_pause(&mut alerts, &rule(for_min, 0), pended_min * MIN, (pended_min + 30) * MIN);
            let active_ms = alerts.values().next().unwrap().active_ms;
            // Minutes until it fires.
            for_min as i64 - (pended_min + 30 - active_ms / MIN)
        };
        assert_eq!((after(60, 20), after(60, 55), after(5, 3)), (40, 10, 5));
    }

    #[test]
    fn a_result_beyond_the_limit_or_with_equal_labels_is_refused() {
        let first = |names, limit| advance(&Alerts::new(), found(names), &rule(0, 0), limit, 0, Hold::NONE);
        assert_eq!(first(&["1", "2"], 1).unwrap_err().to_string(), "exceeded limit of 1 with 2 alerts");
        assert_eq!(first(&["1", "1"], 0), Err(Refused::SameLabels));
    }

    #[test]
    fn a_firing_alert_pends_again_if_its_for_is_raised() {
        let mut alerts = Alerts::new();
        let states = [(0, 0), (1, 60), (59, 60), (60, 60), (61, 61), (62, 5)].map(|(minute, for_min)| {
            alerts = advance(&alerts, found(&["1"]), &rule(for_min, 0), 0, minute * MIN, Hold::NONE).unwrap();
            alerts.values().next().unwrap().fired_ms.map(|fired_ms| fired_ms / MIN)
        });
        assert_eq!(states, [Some(0), None, None, Some(60), Some(60), Some(60)]);
    }

    #[test]
    fn a_hole_neither_ends_nor_starts_an_alert() {
        let rule = rule(0, 0);
        let states = |alerts: &Alerts| -> Vec<_> { alerts.values().map(|a| (a.state(), a.is_held)).collect() };
        let mut before = advance(&Alerts::new(), found(&["dormant", "known"]), &rule, 2, 0, Hold::NONE).unwrap();
        before.get_mut(&found(&["known"])[0].labels).unwrap().is_sent = true;
        let hold = Hold { holds_starts: true, keeps_active_by_ms: Some(MIN) };
        let held = advance(&before, found(&["new"]), &rule, 2, 2 * MIN, hold).unwrap();
        assert_eq!(states(&held), [(AlertState::Firing, true); 2]);

        // Held alerts do not count for the limit.
        let hold = Hold { holds_starts: false, ..hold };
        let started = advance(&held, found(&["new"]), &rule, 2, 3 * MIN, hold).unwrap();
        assert_eq!(started.values().filter(|alert| alert.state() == AlertState::Firing).count(), 3);

        // Only the alert that Alertmanagers have gets an end.
        let ended = advance(&held, Vec::new(), &rule, 2, 4 * MIN, Hold::NONE).unwrap();
        assert_eq!(states(&ended), [(AlertState::Inactive, false)]);
        assert!(ended.contains_key(&found(&["known"])[0].labels));
    }
}
