//! Ranks labels by the values that they share with an attribute of spans. Pure.
use std::cmp::Reverse;
use std::collections::BTreeSet;

use trine_protocol::links::{Label, Match};
use trine_query::explain::SERVICE_LABELS;

/// Usual names of one thing, the likeliest first.
#[derive(Debug)]
pub(super) struct Names {
    /// Resource attributes of spans.
    pub(super) attributes: &'static [&'static str],
    /// Labels of logs and metrics.
    pub(super) labels: &'static [&'static str],
}

pub(super) const SERVICE: Names = Names { attributes: &["service.name"], labels: SERVICE_LABELS };
pub(super) const POD: Names = Names {
    // An SDK in a pod reports the name of the pod as that of the host.
    attributes: &["k8s.pod.name", "pod", "host.name"],
    labels: &["pod", "k8s_pod_name", "pod_name", "kubernetes_pod_name", "host_name"],
};
pub(super) const NAMESPACE: Names = Names {
    attributes: &["k8s.namespace.name", "namespace", "service.namespace"],
    labels: &["namespace", "k8s_namespace_name", "kubernetes_namespace", "service_namespace"],
};

/// Values of a label in a time range.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) label: &'static str,
    pub(super) is_stream: bool,
    pub(super) values: BTreeSet<String>,
}

/// Values of one thing in the three signals. Candidates are in the order of [`Names::labels`].
#[derive(Debug, Default)]
pub(super) struct Values {
    /// The first attribute that spans have, with its values.
    pub(super) spans: Option<(&'static str, BTreeSet<String>)>,
    pub(super) logs: Vec<Candidate>,
    pub(super) metrics: Vec<Candidate>,
}

impl Values {
    /// Ranks the labels. Spans give the true values; without spans, the likeliest label of logs does, or that of metrics.
    pub(super) fn matched(&self) -> Match {
        let likeliest = self.logs.iter().chain(&self.metrics).find(|candidate| !candidate.values.is_empty());
        let truth = self.spans.as_ref().map(|(_, values)| values).or(likeliest.map(|candidate| &candidate.values));
        let truth: BTreeSet<&str> = truth.into_iter().flatten().map(String::as_str).collect();
        Match {
            span_attribute: self.spans.as_ref().map(|(attribute, _)| (*attribute).to_owned()),
            logs: rank(&self.logs, &truth),
            metrics: rank(&self.metrics, &truth),
        }
    }
}

/// Labels that share values with `truth`, those with most first. If none does, the likeliest label that has values.
fn rank(candidates: &[Candidate], truth: &BTreeSet<&str>) -> Vec<Label> {
    let mut ranked: Vec<(usize, Label)> =
        candidates.iter().filter(|candidate| !candidate.values.is_empty()).map(|found| score(found, truth)).collect();
    // Stable, so the likelier name wins a tie.
    ranked.sort_by_key(|(shared, label)| (Reverse(*shared), !label.stream, label.prefixed));
    let sharing = ranked.iter().take_while(|(shared, _)| *shared > 0).count();
    ranked.into_iter().take(sharing.max(1)).map(|(_, label)| label).collect()
}

/// Counts the true values that a label has, as they are or behind a namespace.
fn score(candidate: &Candidate, truth: &BTreeSet<&str>) -> (usize, Label) {
    let mut shared = BTreeSet::new();
    let mut prefixed = false;
    for value in &candidate.values {
        if truth.contains(value.as_str()) {
            shared.insert(value.as_str());
        } else if let Some((_, name)) = value.rsplit_once('/').filter(|(_, name)| truth.contains(name)) {
            shared.insert(name);
            prefixed = true;
        }
    }
    (shared.len(), Label { label: candidate.label.to_owned(), prefixed, stream: candidate.is_stream })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(values: &str) -> BTreeSet<String> {
        values.split_whitespace().map(str::to_owned).collect()
    }

    fn candidates(labels: &[(&'static str, &str)]) -> Vec<Candidate> {
        labels.iter().map(|(label, values)| Candidate { label, is_stream: true, values: set(values) }).collect()
    }

    fn names(labels: &[Label]) -> String {
        let name = |label: &Label| format!("{}{}", if label.prefixed { "*/" } else { "" }, label.label);
        labels.iter().map(name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_label_with_most_values_of_the_spans_comes_first() {
        for (labels, expected) in [
            (&[("service_name", "cart pay"), ("app", "cart pay")][..], "service_name app"),
            (&[("service_name", "cart unknown_service"), ("app", "cart pay")], "app service_name"),
            (&[("service_name", "other"), ("job", "shop/cart shop/pay")], "*/job"),
            (&[("job", "kubelet"), ("app", "")], "job"),
            (&[("app", "")], ""),
        ] {
            let spans = Some(("service.name", set("cart pay")));
            let found = Values { spans, logs: candidates(labels), metrics: Vec::new() }.matched();
            assert_eq!(names(&found.logs), expected, "{labels:?}");
        }
    }

    #[test]
    fn logs_and_metrics_match_without_spans() {
        let logs = candidates(&[("service_name", "cart")]);
        let metrics = candidates(&[("job", "kubernetes-pods"), ("app", "cart")]);
        let found = Values { spans: None, logs, metrics }.matched();
        assert_eq!(
            (found.span_attribute, names(&found.logs), names(&found.metrics)),
            (None, "service_name".into(), "app".into())
        );
    }
}
