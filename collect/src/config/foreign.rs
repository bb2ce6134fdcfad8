//! Files of other programs that users pass by mistake.
use trine_query::go::yaml;

/// Returns the error that names the program of a file that could not be read, if it is Alloy or the OpenTelemetry Collector.
pub fn foreign_file(text: &str) -> Option<yaml::Error> {
    let lines = || text.trim_start_matches('\u{feff}').lines().map(str::trim_end);
    let has_section = |name: &str| lines().any(|line| line.split_once(':').is_some_and(|(key, _)| key == name));
    let program = if lines().any(opens_block) {
        "Grafana Alloy"
    } else if has_section("service") && (has_section("receivers") || has_section("exporters")) {
        "the OpenTelemetry Collector"
    } else {
        return None;
    };
    let advice = "Keep that program, and point it at Trine as docs/start/collectors.md shows";
    Some(yaml::Error::new((0, 0), format!("this is a file of {program}, which Trine does not read. {advice}")))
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
