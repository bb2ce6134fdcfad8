//! The role `ingress`: a target for each path of each rule.
use super::labels::{MetaLabels, target};
use super::view::View;
use crate::discovery::TargetGroup;
use crate::kubernetes::object::{Ingress, Object};

pub(super) fn group(object: &Object, Ingress { spec }: &Ingress, view: &mut View<'_>) -> TargetGroup {
    let mut labels = view.common_labels("ingress", object);
    labels.meta("ingress_class_name", &spec.ingress_class_name);
    let mut targets = Vec::new();
    for rule in &spec.rules {
        let has_tls = spec.tls.iter().flat_map(|tls| &tls.hosts).any(|pattern| covers(pattern, &rule.host));
        let paths = rule.http.iter().flat_map(|http| &http.paths).map(|path| path.path.as_str());
        for path in paths.chain(rule.http.is_none().then_some("")) {
            let mut target = target(&rule.host, None);
            target.meta("ingress_scheme", if has_tls { "https" } else { "http" });
            target.meta("ingress_host", &rule.host);
            target.meta("ingress_path", if path.is_empty() { "/" } else { path });
            targets.push(target);
        }
    }
    TargetGroup { source: String::new(), targets, labels }
}

/// Whether a name of a certificate stands for a host. A leading `*` stands for exactly one part of the name.
fn covers(pattern: &str, host: &str) -> bool {
    let domain = host.split_once('.').map(|(_, domain)| domain);
    pattern == host || domain.is_some() && pattern.strip_prefix("*.") == domain
}
