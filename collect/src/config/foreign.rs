//! Files of other programs that users pass by mistake.
use trine_query::go::yaml;

/// Returns the error that names the program of a file that could not be read, if it is Alloy or the OpenTelemetry Collector.
pub fn foreign_file(text: &str) -> Option<yaml::Error> {
    let has_section = |name: &str| keys(text).any(|key| key == name);
    let program = if lines(text).any(opens_block) {
        "Grafana Alloy"
    } else if has_section("service") && (has_section("receivers") || has_section("exporters")) {
        "the OpenTelemetry Collector"
    } else {
        return None;
    };
    let advice = "Keep that program, and point it at Trine as docs/start/collectors.md shows";
    Some(yaml::Error::new((0, 0), format!("this is a file of {program}, which Trine does not read. {advice}")))
}

/// Returns the error that names the right command for a file of Promtail or of rules in place of one of Prometheus.
pub(super) fn misplaced_file(text: &str) -> Option<yaml::Error> {
    let has = |names: &[&str]| keys(text).any(|key| names.contains(&key));
    let message = if has(&["tests"]) {
        "this file has tests of rules. Run them with `trine rules test FILE`"
    } else if has(&["rule_files", "alerting"]) {
        return None;
    } else if has(&["clients", "client", "positions"]) {
        "this is a file of Promtail, which the agent reads. Check it with `trine check agent --config FILE`"
    } else if keys(text).any(|key| key.trim_start() == "groups") && !has(&["global", "scrape_configs"]) {
        "this is a file of rules. Check it with `trine check rules FILE`"
    } else {
        return None;
    };
    Some(yaml::Error::new((0, 0), message))
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches('\u{feff}').lines().map(str::trim_end)
}

/// The first key of each line, with its indentation.
fn keys(text: &str) -> impl Iterator<Item = &str> {
    lines(text).filter_map(|line| Some(line.split_once(':')?.0))
}

/// Whether a line is like `loki.write "default" {`.
fn opens_block(line: &str) -> bool {
    let Some((head, _)) = line.split_once('{') else { return false };
    let (name, label) = head.split_once(' ').unwrap_or((head, ""));
    let is_name = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._".contains(c));
    is_name && (label.trim().is_empty() || label.starts_with('"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_alloy_and_of_the_collector_are_recognised() {
        for (text, program) in [
            ("// logs\nloki.write \"default\" {\n  endpoint { url = \"u\" }\n}\n", Some("Grafana Alloy")),
            ("\u{feff}logging {\r\n  level = \"info\"\r\n}\r\n", Some("Grafana Alloy")),
            ("receivers:\n  otlp: {}\nservice:\n  pipelines: {}\n", Some("the OpenTelemetry Collector")),
            ("route: {receiver: a}\nreceivers: [{name: a}]\n", None),
            ("global: {scrape_interval: 1}\nscrape_configs:\n- {job_name: a}\n  up{job=\"a\"}\n", None),
        ] {
            let message = foreign_file(text).map(|error| error.message);
            assert_eq!(message.is_some(), program.is_some(), "{text}");
            assert!(message.zip(program).is_none_or(|(message, program)| message.contains(program)), "{text}");
        }
    }
}
