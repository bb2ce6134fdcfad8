//! The states of rules, as far as a request may see them.
use trine_query::rules::status::{Health, RuleStates, RuleStatus};
use trine_store::index::Restriction;

use super::call::Call;

impl Call {
    /// A restricted reader gets the alerts whose labels match, and only the rules of these.
    pub(crate) async fn rule_states(&self) -> RuleStates {
        let mut states = self.api.rules().states(&self.tenant).await;
        if let Some(restriction) = self.restrictions().of(&self.tenant) {
            states.groups.iter_mut().for_each(|group| group.rules.retain_mut(|rule| narrow(rule, restriction)));
            // They may name groups.
            if !states.warnings.is_empty() {
                states.warnings = vec!["some alerts may be missing, because a node has not answered".to_owned()];
            }
        }
        states
    }
}

/// Returns whether the rule has a visible alert.
fn narrow(rule: &mut RuleStatus, restriction: &Restriction) -> bool {
    // A hidden series may have caused the error, which then quotes its labels.
    (rule.health, rule.last_error) = (Health::Unknown, None);
    let Some(alerting) = &mut rule.alerting else { return false };
    alerting.alerts.retain(|alert| restriction.shows(alert.labels.as_bytes()));
    alerting.state = alerting.alerts.iter().map(|alert| alert.state).max();
    !alerting.alerts.is_empty()
}
