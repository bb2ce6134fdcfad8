//! Recognises the metrics of a service's requests by their type, their unit and the usual words in their names.
use std::collections::BTreeSet;

use trine_store::index::Matcher;

use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::names::{ERROR_WORDS, has_word, is_failure};
use crate::explain::rows::{label_name, one_of, selector};

/// Formulas that are tried for each measure.
const FORMULAS_MAX: usize = 4;
const REQUEST_WORDS: [&str; 10] =
    ["request", "requests", "http", "rpc", "grpc", "server", "calls", "response", "handled", "spanmetrics"];
/// Words for metrics of a service's own calls, and for other things than the mean of finished requests.
const OTHER_WORDS: [&str; 18] = [
    "client", "db", "outgoing", "upstream", "scrape", "promhttp", "active", "flight", "inflight", "size", "bytes",
    "timeout", "max", "min", "created", "bucket", "info", "kube",
];
const MILLISECONDS: [&str; 3] = ["milliseconds", "millis", "ms"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Measure {
    /// Mean seconds of a request.
    Duration,
    /// Share of the requests that fail.
    Failures,
    Requests,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Formula {
    /// The `_sum` of a histogram or summary, divided by its `_count`.
    Histogram(String),
    NativeHistogram(String),
    NativeCount(String),
    Mean(String),
    /// One minus the mean of a gauge.
    Shortfall(String),
    Sum(String),
    Rate(String),
    /// The rate of some series, divided by that of a counter.
    Share {
        failed: Vec<Matcher>,
        all: String,
    },
}

impl Formula {
    /// The formulas for the series that `own` selects. Those of a measure are in the order of their trust.
    pub(super) async fn all(ask: &Asker<'_>, own: &Matcher) -> Result<Vec<(Measure, Self)>> {
        let mut all = Self::of_names(&ask.metric_names(std::slice::from_ref(own)).await?);
        let counters =
            all.iter().filter_map(|(_, formula)| if let Self::Rate(name) = formula { Some(name) } else { None });
        for counter in Vec::from_iter(counters.cloned()) {
            let name = Matcher::equal("__name__", &counter);
            let census = ask.census(&[name.clone(), own.clone()], ask.times.now, &[]).await?;
            for (label, values) in &census.labels {
                let failed = Vec::from_iter(values.keys().filter(|value| is_failure(label, value)).cloned());
                if !failed.is_empty() {
                    let failed = vec![name, one_of(label, &failed)?];
                    all.push((Measure::Failures, Self::Share { failed, all: counter }));
                    break;
                }
            }
        }
        Ok(all)
    }

    fn of_names(metrics: &BTreeSet<String>) -> Vec<(Measure, Self)> {
        let mut all: Vec<_> = metrics.iter().flat_map(|metric| Self::of_name(metric, metrics)).collect();
        all.sort_by_key(|(measure, formula)| (*measure, formula.doubt()));
        all.chunk_by(|a, b| a.0 == b.0).flat_map(|same| same.iter().take(FORMULAS_MAX)).cloned().collect()
    }

    fn of_name(metric: &str, others: &BTreeSet<String>) -> Vec<(Measure, Self)> {
        let has = |words: &[&str]| has_word(metric, words);
        let (name, is_share) = (metric.to_owned(), has(&["ratio", "percent", "rate"]));
        let is_time = has(&["duration", "latency", "seconds"]) || has(&MILLISECONDS);
        let is_failures = has(&ERROR_WORDS[..5]);
        if has(&OTHER_WORDS) || !has(&REQUEST_WORDS) && !has(&["latency", "availability"]) {
            return Vec::new();
        }
        match metric.rsplit_once('_') {
            Some((family, "sum")) if is_time && others.contains(&format!("{family}_count")) => vec![
                (Measure::Duration, Self::Histogram(family.to_owned())),
                (Measure::Requests, Self::Rate(format!("{family}_count"))),
            ],
            Some((family, "count" | "sum")) if others.contains(&format!("{family}_sum")) => Vec::new(),
            Some((_, "total")) if is_time => Vec::new(),
            Some((family, "total")) if is_failures => {
                let base = family.rsplit_once('_').map_or(family, |(base, _)| base);
                let all = [format!("{base}_total"), format!("{base}s_total")].into_iter().find(|n| others.contains(n));
                let failed = vec![Matcher::equal("__name__", metric)];
                Vec::from_iter(all.map(|all| (Measure::Failures, Self::Share { failed, all })))
            }
            Some((_, "total")) => vec![(Measure::Requests, Self::Rate(name))],
            _ if is_time => vec![
                (Measure::Duration, Self::Mean(name.clone())),
                (Measure::Duration, Self::NativeHistogram(name.clone())),
                (Measure::Requests, Self::NativeCount(name)),
            ],
            _ if has(&["availability"]) || has(&["success"]) && is_share => {
                vec![(Measure::Failures, Self::Shortfall(name))]
            }
            _ if is_failures && is_share => vec![(Measure::Failures, Self::Mean(name))],
            _ if !is_failures && has(&["requests", "calls", "rate", "count"]) => {
                vec![(Measure::Requests, Self::Sum(name))]
            }
            _ => Vec::new(),
        }
    }

    /// Counters are exact. Of gauges, a mean is better than quantiles. Metrics of spans count inner spans, too.
    fn doubt(&self) -> (bool, u8) {
        let kind = match self {
            Self::Histogram(_) | Self::Rate(_) | Self::Share { .. } => 0,
            Self::Mean(name) if !has_word(name, &["mean", "avg", "average"]) => 2,
            Self::Mean(_) | Self::Shortfall(_) | Self::Sum(_) => 1,
            Self::NativeHistogram(_) | Self::NativeCount(_) => 3,
        };
        (has_word(self.metric(), &["spanmetrics"]), kind)
    }

    pub(super) fn metric(&self) -> &str {
        match self {
            Self::Histogram(name)
            | Self::NativeHistogram(name)
            | Self::NativeCount(name)
            | Self::Mean(name)
            | Self::Shortfall(name)
            | Self::Sum(name)
            | Self::Rate(name)
            | Self::Share { all: name, .. } => name,
        }
    }

    /// The query, with one series for each value of the label of `own`.
    pub(super) fn text(&self, own: &Matcher, window: &str) -> String {
        let (name, by) = (self.metric(), label_name(&own.name));
        let series = |name: &str| selector(&[Matcher::equal("__name__", name), own.clone()]);
        let rate = |series: String| format!("sum by ({by}) (rate({series}[{window}]))");
        let unit = match () {
            () if has_word(name, &MILLISECONDS) => " / 1000",
            () if has_word(name, &["percent"]) => " / 100",
            () => "",
        };
        match self {
            Self::Histogram(_) => {
                format!("{} / {}{unit}", rate(series(&format!("{name}_sum"))), rate(series(&format!("{name}_count"))))
            }
            Self::NativeHistogram(_) => format!("histogram_avg({}){unit}", rate(series(name))),
            Self::NativeCount(_) => format!("histogram_count({})", rate(series(name))),
            Self::Mean(_) => format!("avg by ({by}) ({}){unit}", series(name)),
            Self::Shortfall(_) => format!("1 - avg by ({by}) ({}){unit}", series(name)),
            Self::Sum(_) => format!("sum by ({by}) ({})", series(name)),
            Self::Rate(_) => rate(series(name)),
            Self::Share { failed, .. } => {
                let (failed, all) =
                    (rate(selector(&[&failed[..], std::slice::from_ref(own)].concat())), rate(series(name)));
                format!("({failed} or 0 * {all}) / {all}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promql::parser::parse;

    fn first_of_each(names: &str) -> Vec<String> {
        let all = Formula::of_names(&names.split(' ').map(str::to_owned).collect());
        let texts = |formula: &Formula| formula.text(&Matcher::equal("job", "a"), "2m");
        all.iter().for_each(|(_, formula)| assert!(parse(&texts(formula)).is_ok(), "{formula:?}"));
        all.chunk_by(|a, b| a.0 == b.0).map(|same| format!("{:?} {}", same[0].0, same[0].1.metric())).collect()
    }

    #[test]
    fn histograms_counters_and_gauges_are_known_by_their_names() {
        let histograms = "http_client_duration_ms_sum http_client_duration_ms_count process_cpu_seconds_total \
            http_server_duration_ms_bucket http_server_duration_ms_sum http_server_duration_ms_count";
        assert_eq!(
            first_of_each(histograms),
            ["Duration http_server_duration_ms", "Requests http_server_duration_ms_count"]
        );
        assert_eq!(first_of_each("rpc_requests_total rpc_request_errors_total").len(), 2);
        assert_eq!(
            first_of_each("api_latency api_latency_avg api_success_ratio http_error_ratio http_requests_per_minute"),
            ["Duration api_latency_avg", "Failures http_error_ratio", "Requests http_requests_per_minute"]
        );
        assert!(
            first_of_each("go_gc_duration_seconds scrape_duration_seconds http_server_active_requests up").is_empty()
        );
    }
}
