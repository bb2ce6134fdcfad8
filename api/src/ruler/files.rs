//! Groups of rule files, as a ruler shows those that clients store.
use std::collections::BTreeMap;

use trine_query::rules::group::{Alert, Group, Kind, Language, Rule};
use trine_query::rules::status::{GroupStatus, RuleStatus};

use crate::request::call::Call;

/// Whether a namespace is a rule file. No client can store groups in a namespace that begins with a slash.
pub(super) fn is_file(namespace: &str) -> bool {
    namespace.starts_with('/')
}

/// Groups by the paths of their files.
pub(super) async fn groups_of_files(call: &Call, language: Language) -> BTreeMap<String, Vec<Group>> {
    let states = call.api.rules().states(&call.tenant).await;
    let mut files = BTreeMap::<String, Vec<Group>>::new();
    for status in states.groups.into_iter().filter(|group| group.language == language && is_file(&group.file)) {
        files.entry(status.file.clone()).or_default().push(group_of(status));
    }
    files
}

/// The group that has this state. Labels of the group are among those of its rules.
fn group_of(status: GroupStatus) -> Group {
    Group {
        name: status.name,
        interval_ms: Some(status.interval_ms),
        query_offset_ms: None,
        is_evaluation_delay: false,
        limit: status.limit,
        labels: BTreeMap::new(),
        rules: status.rules.into_iter().map(rule_of).collect(),
    }
}

fn rule_of(status: RuleStatus) -> Rule {
    let kind = match status.alerting {
        None => Kind::Record(status.name),
        Some(alerting) => Kind::Alert(Alert {
            name: status.name,
            for_ms: alerting.for_ms,
            keep_firing_for_ms: alerting.keep_firing_for_ms,
            annotations: alerting.annotations,
        }),
    };
    Rule { kind, expr: status.query, labels: status.labels, line: 0 }
}
