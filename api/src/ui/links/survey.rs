//! Reads the values that links depend on. Each question has a limit, so the cost does not follow the amount of data.
use std::collections::BTreeSet;
use std::sync::Arc;

use trine_protocol::links::TraceId;
use trine_query::fragment::filter::TRACE_ID_LABELS;
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::scatter::{Completeness, QueryContext, Scatter};
use trine_query::{Result, promql, traceql};
use trine_store::index::Matcher;
use trine_store::part::SampleKind;

use super::matching::{Candidate, Names, SERVICE, Values};
use crate::decode::exemplar::Exemplar;
use crate::request::call::Call;

/// Values of a label that are compared.
const VALUES_MAX: usize = 10_000;
/// Newest lines whose structured metadata are looked at, and the time in which they are searched.
const LINES: usize = 500;
const LINES_NS: i64 = 15 * 60 * 1_000_000_000;
/// Metrics whose exemplars are looked at, the time in which they are searched, and the most that are read.
const EXEMPLAR_METRICS_MAX: usize = 8;
const EXEMPLARS_MS: i64 = 5 * 60 * 1000;
const EXEMPLARS_MAX: u64 = 10_000;

/// Questions about one tenant and time range.
pub(super) struct Survey {
    scatter: Arc<dyn Scatter>,
    context: QueryContext,
    start_ms: i64,
    end_ms: i64,
    /// Names of the labels of log streams and of metrics.
    log_labels: Vec<String>,
    metric_labels: Vec<String>,
    /// Structured metadata of the newest lines.
    log_fields: BTreeSet<(String, String)>,
    completeness: Completeness,
}

impl Survey {
    /// Reads the names of labels, and some lines.
    pub(super) async fn begin(call: &Call, start_ms: i64, end_ms: i64) -> Result<Self> {
        let (scatter, context) = (call.scatter_with_kept(), call.context(None));
        let logs = logql::labels(&scatter, &context, None, to_ns(start_ms), to_ns(end_ms)).await?;
        let metrics = promql::label_names(&scatter, &context, &[], start_ms, end_ms, 0).await?;
        let mut completeness = logs.completeness;
        completeness.add_all(metrics.completeness);
        let (log_labels, metric_labels) = (logs.value, metrics.value);
        let log_fields = BTreeSet::new();
        let mut survey =
            Self { scatter, context, start_ms, end_ms, log_labels, metric_labels, log_fields, completeness };
        survey.read_lines().await?;
        Ok(survey)
    }

    /// Shards that the answers so far come from.
    pub(super) fn completeness(&self) -> &Completeness {
        &self.completeness
    }

    async fn read_lines(&mut self) -> Result<()> {
        let Some(label) = SERVICE.labels.iter().find(|label| has(&self.log_labels, label)) else { return Ok(()) };
        let end_ns = to_ns(self.end_ms);
        let query = LogQuery {
            query: format!("{{{label}=~\".+\"}}"),
            start_ns: to_ns(self.start_ms).max(end_ns.saturating_sub(LINES_NS)),
            end_ns,
            step_ms: 1000,
            interval_ns: 0,
            limit: LINES,
            direction: Direction::Backward,
        };
        let mut answer = logql::query_range(&self.scatter, &self.context, &query).await?;
        if matches!(&answer.value, LogValue::Streams(streams) if streams.is_empty()) {
            let whole = LogQuery { start_ns: to_ns(self.start_ms), ..query };
            answer = logql::query_range(&self.scatter, &self.context, &whole).await?;
        }
        self.completeness.add_all(answer.completeness);
        if let LogValue::Streams(streams) = answer.value {
            let entries = streams.into_iter().flat_map(|stream| stream.entries);
            self.log_fields.extend(entries.flat_map(|entry| entry.structured_metadata));
        }
        Ok(())
    }

    /// Reads the values that the three signals have under some names.
    pub(super) async fn values(&mut self, names: &Names) -> Result<Values> {
        let mut values = Values::default();
        for attribute in names.attributes {
            let found = self.of_spans(attribute).await?;
            if !found.is_empty() {
                values.spans = Some((attribute, found));
                break;
            }
        }
        for label in names.labels {
            let is_stream = has(&self.log_labels, label);
            let found = if is_stream { self.of_streams(label).await? } else { self.of_lines(label) };
            values.logs.push(Candidate { label, is_stream, values: found });
            if has(&self.metric_labels, label) {
                let found = self.of_metrics(label).await?;
                values.metrics.push(Candidate { label, is_stream: true, values: found });
            }
        }
        Ok(values)
    }

    async fn of_spans(&mut self, attribute: &str) -> Result<BTreeSet<String>> {
        let tag = format!("resource.{attribute}");
        let (start_ns, end_ns) = (to_ns(self.start_ms), to_ns(self.end_ms));
        let answer = traceql::tag_values(&self.scatter, &self.context, &tag, "", start_ns, end_ns, VALUES_MAX).await?;
        self.completeness.add_all(answer.completeness);
        Ok(answer.values.into_iter().map(|found| found.value).filter(|value| !value.is_empty()).collect())
    }

    async fn of_streams(&mut self, label: &str) -> Result<BTreeSet<String>> {
        let (start_ns, end_ns) = (to_ns(self.start_ms), to_ns(self.end_ms));
        let answer = logql::label_values(&self.scatter, &self.context, label, None, start_ns, end_ns).await?;
        self.completeness.add_all(answer.completeness);
        Ok(answer.value.into_iter().take(VALUES_MAX).collect())
    }

    fn of_lines(&self, field: &str) -> BTreeSet<String> {
        self.log_fields.iter().filter(|(name, _)| name == field).map(|(_, value)| value.clone()).collect()
    }

    async fn of_metrics(&mut self, label: &str) -> Result<BTreeSet<String>> {
        let (scatter, context) = (&self.scatter, &self.context);
        let answer = promql::label_values(scatter, context, label, &[], self.start_ms, self.end_ms, VALUES_MAX).await?;
        self.completeness.add_all(answer.completeness);
        Ok(answer.value.into_iter().collect())
    }

    /// Finds the names under which lines and exemplars have trace ids.
    pub(super) async fn trace_id(&mut self) -> Result<TraceId> {
        let log_field = TRACE_ID_LABELS.into_iter().find(|field| !self.of_lines(field).is_empty());
        let exemplar_label = self.exemplar_label().await?;
        Ok(TraceId { log_field: log_field.map(str::to_owned), exemplar_label: exemplar_label.map(str::to_owned) })
    }

    /// Looks at the newest exemplars of some histograms of durations, because nearly all exemplars are there.
    async fn exemplar_label(&mut self) -> Result<Option<&'static str>> {
        let metrics = self.of_metrics("__name__").await?;
        let is_duration = |name: &&String| ["duration", "latency"].iter().any(|word| name.contains(word));
        let is_total = |name: &&String| ["_sum", "_count", "_total"].iter().any(|suffix| name.ends_with(suffix));
        let mut metrics: Vec<&String> = metrics.iter().filter(|name| !is_total(name)).collect();
        metrics.sort_by_key(|name| (!is_duration(name), !name.ends_with("_bucket")));
        let range = (self.start_ms.max(self.end_ms.saturating_sub(EXEMPLARS_MS)), self.end_ms);
        for metric in metrics.into_iter().take(EXEMPLAR_METRICS_MAX) {
            let sets = [vec![Matcher::equal("__name__", metric)]];
            let kinds = [SampleKind::Exemplar];
            let found = match promql::records(&self.scatter, &self.context, &sets, range, &kinds, EXEMPLARS_MAX).await {
                // The metric has more exemplars than are read here, so the usual name is the best guess.
                Err(trine_query::Error::Limit { .. } | trine_query::Error::TooManySamples) => {
                    return Ok(Some(TRACE_ID_LABELS[0]));
                }
                found => found?,
            };
            for (_, bytes) in found.series.iter().flat_map(|series| series.blobs(SampleKind::Exemplar)) {
                let labels = Exemplar::decode(bytes).map(|exemplar| exemplar.labels).unwrap_or_default();
                if let Some(label) = TRACE_ID_LABELS.into_iter().find(|id| labels.iter().any(|(name, _)| name == id)) {
                    return Ok(Some(label));
                }
            }
        }
        Ok(None)
    }
}

fn has(labels: &[String], label: &str) -> bool {
    labels.iter().any(|name| name == label)
}

fn to_ns(time_ms: i64) -> i64 {
    time_ms.saturating_mul(1_000_000)
}
