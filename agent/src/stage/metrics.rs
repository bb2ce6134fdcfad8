//! The stage `metrics`: counters, gauges and histograms from extracted values.
mod family;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use trine_query::go::duration;
use trine_store::model::labels::is_label_name;

use self::family::{Change, Family};
use super::entry::Entry;
use super::error::Reason;
use super::options::{self, Lenient, present};
use super::registry::{Registry, Trouble};
use super::step::{Context, Stage, Verdict};
use crate::status::Kind;

/// Bounds of a histogram without `buckets`, as in Prometheus' clients.
const BUCKETS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Config(Vec<(String, MetricConfig)>);

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct MetricConfig {
    #[serde(rename = "type")]
    kind: Option<String>,
    description: Option<String>,
    prefix: Option<String>,
    source: Option<String>,
    max_idle_duration: Option<String>,
    config: Option<Lenient<Counting>>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Counting {
    match_all: bool,
    count_entry_bytes: bool,
    value: Option<String>,
    action: Option<String>,
    buckets: Vec<f64>,
}

impl Config {
    /// Collects the unknown keys of all metrics in `ignored`.
    pub(super) fn from_file(metrics: BTreeMap<String, Lenient<MetricConfig>>, ignored: &mut Vec<String>) -> Self {
        for metric in metrics.values() {
            let inner = metric.settings.config.iter().flat_map(|config| &config.ignored);
            ignored.extend(metric.ignored.iter().chain(inner).cloned());
        }
        Self(metrics.into_iter().map(|(name, metric)| (name, metric.settings)).collect())
    }
}

#[derive(Debug)]
pub(super) struct Metrics(Vec<Meter>);

#[derive(Debug)]
struct Meter {
    /// `None` if every line counts.
    source: Option<String>,
    /// The only value of the source that counts.
    value: Option<String>,
    amount: Amount,
    change: Change,
    family: Arc<Family>,
}

#[derive(Clone, Copy, Debug)]
enum Amount {
    One,
    LineBytes,
    Value,
}

impl Metrics {
    pub(super) fn new(config: &Config, registry: &Registry) -> Result<Self, Reason> {
        let meters: Vec<_> =
            config.0.iter().map(|(name, config)| Meter::new(name, config)).collect::<Result<_, _>>()?;
        meters.iter().for_each(|meter| registry.show(&meter.family));
        // Further lanes would only count the same lines again, for nobody to see.
        Ok(Self(if registry.is_silent() { Vec::new() } else { meters }))
    }
}

impl Stage for Metrics {
    fn apply(&self, entry: &mut Entry, context: &mut Context<'_>) -> Verdict {
        for meter in &self.0 {
            if let Some(amount) = meter.amount(entry)
                && !meter.family.record(&entry.labels, meter.change, amount, context.now_ns)
            {
                context.reporter.note(Trouble::TooManySeries, &entry.labels, &meter.family.name);
            }
        }
        Verdict::Keep
    }
}

impl Meter {
    fn new(name: &str, config: &MetricConfig) -> Result<Self, Reason> {
        let counting = config.config.clone().unwrap_or_default().settings;
        let kind = match options::required("type", &config.kind)?.to_ascii_lowercase().as_str() {
            "counter" => Kind::Counter,
            "gauge" => Kind::Gauge,
            "histogram" => Kind::Histogram,
            other => return Err(Reason::invalid("type", other, "Counter, Gauge or Histogram")),
        };
        let (amount, change) = counting.operation(kind)?;
        let full_name = format!("{}{name}", present(&config.prefix).as_deref().unwrap_or("promtail_custom_"));
        if !is_label_name(&full_name.replace(':', "_")) {
            return Err(Reason::Name { kind: "metric", name: full_name });
        }
        let idle_ns = options::duration_ns("max_idle_duration", &config.max_idle_duration)?.unwrap_or(300_000_000_000);
        if idle_ns < 1_000_000_000 {
            return Err(Reason::Combination { rule: "`max_idle_duration` must be 1s or more" });
        }
        let bounds = if kind == Kind::Histogram { counting.bounds()? } else { Vec::new() };
        let help = config.description.clone().unwrap_or_default();
        let counts_all = counting.match_all && kind == Kind::Counter;
        Ok(Self {
            source: (!counts_all).then(|| present(&config.source).unwrap_or_else(|| name.to_owned())),
            value: counting.value,
            amount,
            change,
            family: Arc::new(Family::new(full_name, help, kind, bounds, idle_ns)),
        })
    }

    /// The number that a line contributes, if it counts.
    fn amount(&self, entry: &Entry) -> Option<f64> {
        let text = match &self.source {
            Some(source) => entry.extracted.get(source)?,
            None => "",
        };
        if self.value.as_ref().is_some_and(|value| value != text) {
            return None;
        }
        match self.amount {
            Amount::One => Some(1.0),
            Amount::LineBytes => Some(entry.text.len() as f64),
            // A counter never falls.
            Amount::Value => number(text).filter(|number| self.family.kind != Kind::Counter || *number >= 0.0),
        }
    }
}

impl Counting {
    fn operation(&self, kind: Kind) -> Result<(Amount, Change), Reason> {
        let action = self.action.as_deref().unwrap_or_default().to_ascii_lowercase();
        if kind == Kind::Counter && self.match_all && self.value.is_some() {
            return Err(Reason::Combination { rule: "`match_all` and `value` exclude each other; remove one" });
        }
        if kind == Kind::Counter && self.count_entry_bytes && !(self.match_all && action == "add") {
            return Err(Reason::Combination { rule: "`count_entry_bytes` needs `match_all: true` and `action: add`" });
        }
        Ok(match (kind, action.as_str()) {
            (Kind::Histogram, _) => (Amount::Value, Change::Add),
            (Kind::Counter, "add") if self.count_entry_bytes => (Amount::LineBytes, Change::Add),
            (_, "inc") => (Amount::One, Change::Add),
            (_, "add") => (Amount::Value, Change::Add),
            (Kind::Gauge, "dec") => (Amount::One, Change::Subtract),
            (Kind::Gauge, "sub") => (Amount::Value, Change::Subtract),
            (Kind::Gauge, "set") => (Amount::Value, Change::Set),
            (Kind::Gauge, _) => return Err(Reason::invalid("action", action, "set, inc, dec, add or sub")),
            (Kind::Counter, _) => return Err(Reason::invalid("action", action, "inc or add")),
        })
    }

    /// Upper bounds of the buckets, of which the last is infinite.
    fn bounds(&self) -> Result<Vec<f64>, Reason> {
        let given = if self.buckets.is_empty() { &BUCKETS[..] } else { &self.buckets };
        let bounds: Vec<f64> =
            given.iter().copied().filter(|bound| *bound != f64::INFINITY).chain([f64::INFINITY]).collect();
        if !bounds.is_sorted_by(|lower, upper| lower < upper) {
            return Err(Reason::invalid("buckets", format!("{given:?}"), "a list of rising numbers"));
        }
        Ok(bounds)
    }
}

/// A number, a duration in seconds, or a truth as 1 or 0.
fn number(text: &str) -> Option<f64> {
    match text {
        "true" => Some(1.0),
        "false" => Some(0.0),
        _ => text.parse().ok().or_else(|| duration::logql_ns(text).map(|ns| ns as f64 / 1e9)),
    }
}
