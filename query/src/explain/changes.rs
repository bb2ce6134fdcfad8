//! Finds new versions, restarts and Kubernetes events of a suspect, in the range or shortly before it.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::go_string::quote;
use trine_store::index::{MatchOp, Matcher};

use super::ask::Asker;
use super::report::{Figure, Finding, Label, Probe, Signal};
use super::rows::{self, Rows, alternatives, equals, matcher, selector};
use super::steps::{best, get, label};
use super::times::{Range, duration};
use super::words;
use crate::error::Result;
use crate::logql::{LogValue, logfmt_pairs};

/// "Shortly before" is as long as the range, but at least so long, and at most half of the baseline.
const LEAD_MS_MIN: i64 = 300_000;
/// Versions, pods that restarted, and reasons of events that are named.
const NAMED_MAX: usize = 3;
const PODS_MAX: usize = 100;
const VERSION: &str = "resource.service.version";
const POD: &str = "resource.k8s.pod.name";
/// The characters of the names that Kubernetes generates.
const GENERATED: &str = "[bcdfghjklmnpqrstvwxz2456789]";
const EVENTS: &str = r#"{job="loki.source.kubernetes_events"}"#;
/// Counters of restarts, each with its label for the pod.
const RESTARTS: [(&str, &str); 2] =
    [("kube_pod_container_status_restarts_total", "pod"), ("k8s_container_restarts", "k8s_pod_name")];
/// Series that have the version of a program, and its label there.
const BUILDS: [(&str, &str); 2] = [("target_info", "service_version"), (".+_build_info", "version")];

struct Search<'a> {
    ask: &'a Asker<'a>,
    service: &'a str,
    /// The range with the time shortly before it.
    recent: Range,
    /// The baseline without that time.
    earlier: Range,
}

pub(super) async fn of<'a>(ask: &'a Asker<'a>, service: &'a str) -> Result<Vec<Finding>> {
    let (now, before) = (ask.times.now, ask.times.before);
    let lead_ms = now.ms().max(LEAD_MS_MIN).min(before.ms() / 2) / 1000 * 1000;
    let recent = Range { start_ms: (now.start_ms - lead_ms).max(0), ..now };
    let end_ms = if before.start_ms < now.start_ms { before.end_ms.min(recent.start_ms) } else { before.end_ms };
    // Its end is enough to know the usual versions.
    let start_ms = (end_ms - now.ms().max(lead_ms)).max(before.start_ms + 999) / 1000 * 1000;
    let search = Search { ask, service, recent, earlier: Range { start_ms: start_ms.min(end_ms - 1000), end_ms } };

    let spans = Rows::of_services(&[service.to_owned()]);
    let query = format!("{} | count_over_time() by ({VERSION}, {POD})", spans.text());
    let seen = ask.instant(Signal::Spans, &query, recent).await?;
    let values_of = |name: &str| {
        let values = seen.iter().map(|(labels, _)| get(labels, name)).filter(|value| !matches!(*value, "" | "nil"));
        Vec::from_iter(BTreeSet::from_iter(values).into_iter().map(str::to_owned))
    };
    let (versions, mut pods) = (values_of(VERSION), values_of(POD));
    pods.truncate(PODS_MAX);
    let generated = format!("{}(-{GENERATED}{{6,10}})?-({GENERATED}{{5}}|[0-9]+)", alternatives(&[service.to_owned()]));
    let pods = if pods.is_empty() { generated } else { format!("{generated}|{}", alternatives(&pods)) };

    let mut found =
        if versions.is_empty() { search.new_builds().await? } else { search.new_versions(&spans, &versions).await? };
    found.extend(search.restarts(&pods).await?);
    found.extend(search.events(&pods).await?);
    Ok(found)
}

impl Search<'_> {
    async fn new_versions(&self, spans: &Rows, versions: &[String]) -> Result<Vec<Finding>> {
        let query = format!("{} | count_over_time() by ({VERSION})", spans.text());
        let earlier = self.ask.instant(Signal::Spans, &query, self.earlier).await?;
        let old = Vec::from_iter(earlier.iter().map(|(labels, _)| get(labels, VERSION).to_owned()));
        let mut found = Vec::new();
        for version in versions.iter().filter(|version| !old.is_empty() && !old.contains(version)).take(NAMED_MAX) {
            let rows = spans.and(&equals(VERSION, version));
            let queries = [self.earlier, self.recent].map(|range| rows.count("", range.ms()));
            found.push(self.new_version(Signal::Spans, label("service.version", version), rows.text(), queries).await?);
        }
        Ok(found)
    }

    async fn new_builds(&self) -> Result<Vec<Finding>> {
        let mut found = Vec::new();
        for (metric, version) in BUILDS {
            let own = [matcher("__name__", MatchOp::Regex, metric)?, self.job()?];
            let of = async |range| self.ask.census(&own, range, &[version.to_owned()]).await;
            let [recent, old] = [of(self.recent).await?, of(self.earlier).await?]
                .map(|census| BTreeMap::from_iter(census.labels.into_values().flatten()));
            for value in recent.keys().filter(|value| !old.is_empty() && !old.contains_key(*value)).take(NAMED_MAX) {
                let series = selector(&[&own[..], &[Matcher::equal(version, value)]].concat());
                let count = |range: Range| format!("count(last_over_time({series}[{}]))", duration(range.ms()));
                let queries = [self.earlier, self.recent].map(count);
                found.push(self.new_version(Signal::Metrics, label(version, value), series, queries).await?);
            }
        }
        found.retain(|finding| finding.counts[1].value > 0.0);
        Ok(found)
    }

    /// `queries` count what has the version, earlier and recently.
    async fn new_version(&self, signal: Signal, version: Label, show: String, queries: [String; 2]) -> Result<Finding> {
        let ([earlier, recent], unit) = (queries, if signal == Signal::Spans { "traces" } else { "series" });
        let counts = vec![
            self.ask.figure(&format!("{unit} with the version earlier"), signal, earlier, self.earlier).await?,
            self.ask.figure(&format!("{unit} with the version"), signal, recent, self.recent).await?,
        ];
        let text = format!("version {} is new {}", words::quoted(&version.value), self.when());
        Ok(self.finding(signal, text, version, show, counts))
    }

    async fn restarts(&self, pods: &str) -> Result<Vec<Finding>> {
        let window = duration(self.recent.ms());
        let mut sources = Vec::new();
        for (metric, pod) in RESTARTS {
            sources.push((pod, vec![Matcher::equal("__name__", metric), matcher(pod, MatchOp::Regex, pods)?]));
        }
        sources.push(("instance", vec![Matcher::equal("__name__", "process_start_time_seconds"), self.job()?]));
        for (place, matchers) in sources {
            let count = |series: &str| match place {
                "instance" => format!("changes({series}[{window}])"),
                _ => format!("max_over_time({series}[{window}]) - min_over_time({series}[{window}])"),
            };
            let query = format!("sum by ({place}) ({}) > 0", count(&selector(&matchers)));
            let restarted = self.ask.instant(Signal::Metrics, &query, self.recent).await?;
            let mut found = Vec::new();
            for (labels, _) in best(restarted, NAMED_MAX, |(_, restarts)| *restarts) {
                let own = label(place, get(&labels, place));
                let series = selector(&[&matchers[..], &[Matcher::equal(place, &own.value)]].concat());
                let query = format!("sum({})", count(&series));
                let restarts = self.ask.figure("restarts", Signal::Metrics, query, self.recent).await?;
                let text =
                    format!("{} has restarted {} {}", words::name(&own.value), times(restarts.value), self.when());
                found.push(self.finding(Signal::Metrics, text, own, series, vec![restarts]));
            }
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(Vec::new())
    }

    /// Events of the service's pods, and of the workloads and ReplicaSets with its name. Warnings come first.
    async fn events(&self, pods: &str) -> Result<Vec<Finding>> {
        let jobs = self.ask.labels(Signal::Logs, Some("job"), self.recent).await?;
        if !jobs.iter().any(|job| EVENTS.contains(&quote(job))) {
            return Ok(Vec::new());
        }
        let names = format!("{}(-{GENERATED}{{6,10}})?|{pods}", alternatives(&[self.service.to_owned()]));
        let all = Rows::new(Signal::Logs, format!(r#"{EVENTS} | logfmt name, reason, type | name=~{}"#, quote(&names)));
        let counted = self.ask.instant(Signal::Logs, &all.count("reason, type", self.recent.ms()), self.recent).await?;
        let order = |labels: &[Label], count: f64| count + if get(labels, "type") == "Warning" { 1e9 } else { 0.0 };
        let mut found = Vec::new();
        for (labels, _) in best(counted, NAMED_MAX, |(labels, count)| order(labels, *count)) {
            let reason = get(&labels, "reason");
            let rows = all.and(&format!("| reason={}", quote(reason)));
            let count = self.ask.count("events", &rows, self.recent).await?;
            let newest = self.ask.lines(&rows, self.recent, 1).await?;
            let LogValue::Streams(streams) = &newest.value else { continue };
            let line = streams.iter().flat_map(|stream| &stream.entries).next().map_or("", |entry| &entry.line);
            let mut message = String::new();
            logfmt_pairs(line, |name, text| {
                if name == "msg" {
                    message = format!(": {}", words::quoted(text));
                }
            });
            let text =
                format!("Kubernetes reported {} {} {}{message}", words::name(reason), times(count.value), self.when());
            found.push(self.finding(Signal::Logs, text, label("reason", reason), rows.text(), vec![count]));
        }
        Ok(found)
    }

    /// Selects the series of the service, also below a namespace.
    fn job(&self) -> Result<Matcher> {
        matcher("job", MatchOp::Regex, &format!("(.*/)?{}", alternatives(&[self.service.to_owned()])))
    }

    fn when(&self) -> String {
        format!("in the range or the {} before it", duration(self.ask.times.now.start_ms - self.recent.start_ms))
    }

    fn finding(&self, signal: Signal, text: String, own: Label, show: String, counts: Vec<Figure>) -> Finding {
        Finding {
            signal,
            probe: Probe::Neighbours,
            text,
            score: 0.0,
            labels: vec![label("service.name", self.service), own],
            show: rows::query(show, self.recent),
            counts,
            plot: None,
        }
    }
}

fn times(count: f64) -> String {
    if count == 1.0 { "once".to_owned() } else { format!("{count} times") }
}
