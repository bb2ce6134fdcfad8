//! Keeps `telemetry.log` working for modules that have moved since a release.

/// The old and the new path of each module.
const MOVED: [(&str, &str); 8] = [
    ("trine_actors::ruler::keep", "trine_actors::keep"),
    ("trine_actors::scraper::forward", "trine_actors::forward"),
    ("trine_actors::retention::deletions", "trine_actors::deletion::series"),
    ("trine_actors::retention::line_deletes", "trine_actors::deletion::line_deletes"),
    ("trine_actors::retention::copies", "trine_actors::deletion::copies"),
    ("trine_actors::cluster::wiper", "trine_actors::deletion::wiper"),
    ("trine_api::server::syslog", "trine_api::syslog"),
    ("trine_api::admin::deletions", "trine_api::deletions"),
];

/// Repeats each directive that applied to a module's old path for its new one.
///
/// A directive applies to all paths that begin with its target. The longest target wins, and the last of equal ones.
pub(super) fn with_new_paths(filter: &str) -> String {
    let mut directives: Vec<(&str, &str)> =
        filter.split(',').map(|text| text.split_at(text.find(['[', '=']).unwrap_or(text.len()))).collect();
    directives.sort_by_key(|(target, _)| target.len());
    let mut added = String::new();
    for (old, new) in MOVED {
        // A filter that names the new path or its new parent means what it says.
        if directives.iter().any(|&(target, _)| new.starts_with(target) && !old.starts_with(target)) {
            continue;
        }
        for &(target, rest) in &directives {
            let is_old_parent = old.starts_with(target) && !new.starts_with(target);
            if let Some(child) = target.strip_prefix(old).or(is_old_parent.then_some("")) {
                added.extend([new, child, rest, ","]);
            }
        }
    }
    added + filter
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn a_filter_with_old_paths_selects_the_same_modules() {
        for (filter, module, is_shown) in [
            ("info,@ruler::keep=debug", "@keep::drive", true),
            ("info,@ruler::keep::copy=debug", "@keep::copy", true),
            ("info,@ruler::keep::copy=debug", "@keep::drive", false),
            ("info,@scraper", "@forward", true),
            ("debug,@scraper=off", "@forward::drive", false),
            ("info,@retention=debug", "@deletion::series", true),
            ("info,@retention=debug", "@deletion::wiper", false),
            ("@ruler::keep=warn,@ruler=debug", "@keep", false),
            ("@deletion=warn,@cluster=debug", "@deletion::wiper", false),
            ("trine_api=warn,trine_api::server=debug", "trine_api::syslog::batch", true),
        ] {
            let [filter, module] = [filter, module].map(|text| text.replace('@', "trine_actors::"));
            let targets: Targets = with_new_paths(&filter).parse().unwrap();
            assert_eq!(targets.would_enable(&module, &Level::DEBUG), is_shown, "{module} with {targets}");
        }
        for filter in ["", "info,trine_actors=debug,[span]=trace"] {
            assert_eq!(with_new_paths(filter), filter);
        }
    }
}
