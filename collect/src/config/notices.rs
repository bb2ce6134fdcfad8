//! Parts of a configuration that have no effect, or another one than in a single Prometheus.
use std::net::IpAddr;

use super::{Discovery, PrometheusConfig};
use crate::relabel::Rule;

pub(super) const REMOTE_READ: &str =
    "remote_read has no effect, because queries read only Trine's own data; use `trine import`, and remove it";

impl PrometheusConfig {
    /// A sentence for each section that neither a node nor the agent reads.
    pub fn ignored_sections(&self) -> Vec<String> {
        let has_query_log = !self.global.query_log_file.is_empty();
        let sections = [
            (
                self.storage.0,
                "storage",
                "Trine has its own retention, and takes late samples; see docs/operations/settings.md",
            ),
            (self.otlp.0, "otlp", "Trine reads the section [otlp] of trine.toml instead"),
            (self.tracing.0, "tracing", "Trine reads the section [telemetry] of trine.toml instead"),
            (self.runtime.0, "runtime", "it tunes Go's garbage collector"),
            (has_query_log, "query_log_file", "Trine logs only slow queries; see docs/operations/slow-queries.md"),
        ];
        let present = sections.into_iter().filter(|(is_present, ..)| *is_present);
        let others = present.map(|(_, name, why)| format!("{name} has no effect, because {why}"));
        self.remote_read.0.then(|| REMOTE_READ.to_owned()).into_iter().chain(others).collect()
    }

    /// A sentence for each job that can never have a target.
    pub fn jobs_without_targets(&self) -> Vec<String> {
        let advice = "give it static_configs or a discovery, or remove it";
        let idle = self.scrape_configs.iter().filter(|job| has_no_source(&job.discovery));
        idle.map(|job| format!("the job {:?} at line {} has no targets; {advice}", job.job_name, job.place.line))
            .collect()
    }

    /// The same for groups of Alertmanagers. The file that comes with Prometheus has such a group.
    pub fn alertmanagers_without_targets(&self) -> Vec<String> {
        let idle = self.alerting.alertmanagers.iter().filter(|section| has_no_source(&section.discovery));
        idle.map(|section| format!("the group of Alertmanagers at line {} has no targets", section.place.line))
            .collect()
    }

    /// A sentence for each job and group of Alertmanagers that names the machine of the program that reads the file.
    pub fn loopback_addresses(&self) -> Vec<String> {
        let jobs = self.scrape_configs.iter().filter_map(|job| {
            Some((format!("the job {:?}", job.job_name), loopback(&job.discovery, &job.relabel_configs)?))
        });
        let alertmanagers = self.alerting.alertmanagers.iter().filter_map(|section| {
            Some(("alerting".to_owned(), loopback(&section.discovery, &section.relabel_configs)?))
        });
        let advice =
            "which is another machine for each node of a cluster; write the host's name, unless Trine has one node";
        jobs.chain(alertmanagers).map(|(place, address)| format!("{place} names {address:?}, {advice}")).collect()
    }
}

fn has_no_source(discovery: &Discovery) -> bool {
    let mut sources = discovery.clone();
    sources.supported.static_configs.retain(|group| !group.targets.is_empty());
    sources == Discovery::default()
}

/// The first loopback address that is called. A rule that sets the address comes before the listed targets.
fn loopback<'c>(discovery: &'c Discovery, rules: &'c [Rule]) -> Option<&'c str> {
    let rule = rules.iter().rfind(|rule| rule.target_label.text() == "__address__");
    match rule.map(|rule| rule.replacement.text()).filter(|address| !address.starts_with('$')) {
        Some(address) => Some(address).filter(|address| is_loopback(address)),
        None => discovery
            .static_configs
            .iter()
            .flat_map(|group| &group.targets)
            .map(String::as_str)
            .find(|a| is_loopback(a)),
    }
}

fn is_loopback(address: &str) -> bool {
    let host = match address.strip_prefix('[') {
        Some(rest) => rest.split([']', '%']).next(),
        None => address.split(':').next(),
    };
    let host = host.unwrap_or_default();
    let is_own = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified();
    address.starts_with(':') || host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(is_own)
}

#[cfg(test)]
mod tests {
    use super::super::parse;

    #[test]
    fn each_ignored_section_has_a_notice() {
        let text = "global: {query_log_file: q.log}\nremote_read: [{url: u}]\nstorage: {tsdb: {}}\notlp: {}\n\
                    tracing: {endpoint: e}\nruntime: {gogc: 50}\n";
        let notices = parse(text.into()).unwrap().ignored_sections();
        let names: Vec<_> = notices.iter().filter_map(|notice| Some(notice.split_once(" has no effect")?.0)).collect();
        assert_eq!(names, ["remote_read", "storage", "otlp", "tracing", "runtime", "query_log_file"]);
        assert_eq!(parse("storage:\n".into()).unwrap().ignored_sections(), [""; 0]);
    }

    #[test]
    fn addresses_of_the_own_machine_have_a_notice() {
        let text = "
alerting: {alertmanagers: [{static_configs: [{targets: ['127.0.0.1:9093']}]}]}
scrape_configs:
- {job_name: a, static_configs: [{targets: ['db:1', 'LocalHost:9100']}]}
- {job_name: b, static_configs: [{targets: ['[::1]:1']}]}
- {job_name: c, static_configs: [{targets: ['localhost.example:1', '10.0.0.1:1']}]}
- {job_name: d, static_configs: [{targets: [web]}], relabel_configs: [{target_label: __address__, replacement: 'localhost:9115'}]}
- {job_name: e, static_configs: [{targets: [localhost]}], relabel_configs: [{target_label: __address__, replacement: 'probe:1'}]}
";
        let notices = parse(text.into()).unwrap().loopback_addresses();
        let starts: Vec<_> = notices.iter().filter_map(|notice| Some(notice.split_once(", which")?.0)).collect();
        let expected = [
            r#"the job "a" names "LocalHost:9100""#,
            r#"the job "b" names "[::1]:1""#,
            r#"the job "d" names "localhost:9115""#,
            r#"alerting names "127.0.0.1:9093""#,
        ];
        assert_eq!(starts, expected);
    }
}
