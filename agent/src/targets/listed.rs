//! Targets from static lists, from files, and from roles other than `pod`. Prometheus' discovery serves them as it is.
use std::sync::Arc;

use trine_collect::config::Discovery;
use trine_collect::discovery::{Discoverer, Found};

use super::findings::{Finding, Publisher};
use super::relabelling::{Relabelling, lacks_path};

/// Publishes the static targets, and returns the task that follows the other sources.
pub(super) fn start(
    job: &str,
    mut discovery: Discovery,
    relabelling: Arc<Relabelling>,
    publisher: Publisher,
) -> impl Future<Output = ()> + use<> {
    // A file has no address, so Promtail's users may leave `targets` out.
    for group in discovery.supported.static_configs.iter_mut().filter(|group| group.targets.is_empty()) {
        group.targets.push("localhost".to_owned());
    }
    let discoverer = Discoverer::start_for(job, &discovery);
    let mut found = discoverer.found();
    publisher.publish(finding(&found.borrow_and_update(), &relabelling));
    async move {
        let _runs = discoverer;
        while found.changed().await.is_ok() {
            let now = found.borrow_and_update().clone();
            publisher.publish(finding(&now, &relabelling));
        }
    }
}

fn finding(found: &Found, relabelling: &Relabelling) -> Finding {
    let mut finding = Finding { problems: found.errors().map(str::to_owned).collect(), ..Finding::default() };
    let mut pathless = None;
    for (number, group) in found.shared_groups() {
        let outcome = relabelling.group(group);
        finding.targets.extend(outcome.targets);
        // The first source of each discovery is its static list.
        let source = if number == 0 { "static_configs" } else { &group.source };
        pathless = pathless.or(outcome.lacks_path.then_some(source));
    }
    finding.problems.extend(pathless.map(lacks_path));
    finding
}
