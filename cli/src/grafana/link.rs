//! The links between the signals, and the ways that each could take with a tenant's labels. Pure.
//!
//! Queries are templates in Grafana's syntax, so the text that is tried is the text that Grafana gets.
use trine_protocol::links::{Label, Links, Match, TraceId};

/// Finds a trace id in the text of a line, as in `traceID=…` or `"trace_id":"…"`.
pub(super) const TRACE_ID_PATTERN: &str = r#"[tT]race_?(?:id|ID|Id)"?[=:]\s*"?([0-9a-fA-F]{16,32})"#;
/// Variable for the trace of a span.
pub(super) const TRACE_ID: &str = "__span.traceId";
/// Variable for the value of a line's label.
pub(super) const VALUE: &str = "value";
/// Label of the exemplars of metrics from traces.
const GENERATED_EXEMPLAR_LABEL: &str = "traceID";
/// Labels of one thing that are tried.
const LABELS_MAX: usize = 3;

/// Queries of metrics with their titles. They are kept or left out together, as the first one finds data or not.
pub(super) type Queries = Vec<(&'static str, String)>;

/// One way for a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Way {
    SpanToTraceLogs {
        query: String,
    },
    SpanToPodLogs {
        query: String,
    },
    SpanToMetrics {
        queries: Queries,
    },
    /// The line has the trace id in this field, or else in its text.
    LineToTrace {
        field: Option<String>,
    },
    /// `pattern` finds the variable [`VALUE`] in the JSON of the line's labels.
    LineToMetrics {
        pattern: String,
        queries: Queries,
    },
    ExemplarToTrace {
        label: String,
    },
}

impl Way {
    /// Whether other ways of the link may be kept beside this one.
    pub(super) fn allows_others(&self) -> bool {
        matches!(self, Self::LineToTrace { .. } | Self::ExemplarToTrace { .. })
    }

    pub(super) fn describe(&self) -> String {
        match self {
            Self::SpanToTraceLogs { query } | Self::SpanToPodLogs { query } => query.clone(),
            Self::SpanToMetrics { queries } | Self::LineToMetrics { queries, .. } => {
                queries.iter().map(|(title, _)| *title).collect::<Vec<_>>().join("; ")
            }
            Self::LineToTrace { field: None } => "in the text".to_owned(),
            Self::LineToTrace { field: Some(name) } | Self::ExemplarToTrace { label: name } => name.clone(),
        }
    }
}

/// A link with its possible ways, the best first.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) name: &'static str,
    pub(super) ways: Vec<Way>,
}

pub(super) fn all(links: &Links) -> Vec<Link> {
    let link = |name, ways| Link { name, ways };
    let from_span = |found: &Match, metrics: fn(&Match, &str) -> Vec<Queries>| -> Vec<Way> {
        let choices = found.span_attribute.iter().flat_map(|attribute| metrics(found, &span_variable(attribute)));
        choices.map(|queries| Way::SpanToMetrics { queries }).collect()
    };
    let fields = links.trace_id.log_field.iter().cloned().map(Some).chain([None]);
    let mut labels: Vec<String> = links.trace_id.exemplar_label.iter().cloned().collect();
    labels.push(GENERATED_EXEMPLAR_LABEL.to_owned());
    labels.dedup();
    vec![
        link("span to the logs of its trace", trace_logs(links)),
        link("span to the logs of its pod", pod_logs(links)),
        link("span to the metrics of its service", from_span(&links.service, service_metrics)),
        link("span to the metrics of its pod", from_span(&links.pod, pod_metrics)),
        link("line to its trace", fields.map(|field| Way::LineToTrace { field }).collect()),
        link("line to the metrics of its service", from_line(&links.service, service_metrics)),
        link("line to the metrics of its pod", from_line(&links.pod, pod_metrics)),
        link("exemplar to its trace", labels.into_iter().map(|label| Way::ExemplarToTrace { label }).collect()),
    ]
}

/// The ways for a tenant without data: those that data of an OpenTelemetry SDK has anywhere.
pub(super) fn usual() -> Vec<Way> {
    let logs = vec![Label { label: "service_name".into(), prefixed: false, stream: true }];
    let links = Links {
        service: Match { span_attribute: Some("service.name".into()), logs, metrics: Vec::new() },
        trace_id: TraceId { log_field: Some("trace_id".into()), exemplar_label: Some("trace_id".into()) },
        ..Links::default()
    };
    let best = |link: Link| link.ways.into_iter().enumerate().filter(|(rank, way)| *rank == 0 || way.allows_others());
    all(&links).into_iter().flat_map(best).map(|(_, way)| way).collect()
}

/// Variable for an attribute of a span or of its resource.
pub(super) fn span_variable(attribute: &str) -> String {
    format!("__span.tags[\"{attribute}\"]")
}

/// A selector for the lines of all services.
pub(super) fn all_lines(links: &Links) -> Option<String> {
    let mut labels = [&links.service, &links.namespace, &links.pod].into_iter().flat_map(|found| &found.logs);
    labels.find(|label| label.stream).map(|label| format!("{{{}=~\".+\"}}", label.label))
}

fn matcher(label: &Label, variable: &str) -> String {
    let name = &label.label;
    if label.prefixed {
        format!("{name}=~`(.*/)?${{{variable}:regex}}`")
    } else {
        format!("{name}=\"${{{variable}}}\"")
    }
}

fn trace_logs(links: &Links) -> Vec<Way> {
    let Some(lines) = all_lines(links) else { return Vec::new() };
    let by_field = links.trace_id.log_field.iter().map(|field| format!("{lines} | {field}=\"${{{TRACE_ID}}}\""));
    let by_text = format!("{lines} |= \"${{{TRACE_ID}}}\"");
    by_field.chain([by_text]).map(|query| Way::SpanToTraceLogs { query }).collect()
}

fn pod_logs(links: &Links) -> Vec<Way> {
    let way = |label: &Label| {
        let matcher = matcher(label, &span_variable(links.pod.span_attribute.as_ref()?));
        let query = if label.stream { format!("{{{matcher}}}") } else { format!("{} | {matcher}", all_lines(links)?) };
        Some(Way::SpanToPodLogs { query })
    };
    links.pod.logs.iter().take(LABELS_MAX).filter_map(way).collect()
}

fn from_line(found: &Match, metrics: fn(&Match, &str) -> Vec<Queries>) -> Vec<Way> {
    let mut ways = Vec::new();
    for label in found.logs.iter().take(LABELS_MAX) {
        let prefix = if label.prefixed { "(?:[^\"]*/)?" } else { "" };
        let pattern = format!("\"{}\":\\s*\"{prefix}([^\"]+)\"", label.label);
        let choices = metrics(found, VALUE).into_iter();
        ways.extend(choices.map(|queries| Way::LineToMetrics { pattern: pattern.clone(), queries }));
    }
    ways
}

/// Metrics from traces if there are any, or else a list of the service's own metrics.
fn service_metrics(found: &Match, variable: &str) -> Vec<Queries> {
    let rate = |metric: &str, more: &str| {
        format!("rate(traces_spanmetrics_{metric}{{service=\"${{{variable}}}\"{more}}}[$__rate_interval])")
    };
    let failed = rate("calls_total", ", status_code=\"STATUS_CODE_ERROR\"");
    let from_traces = vec![
        ("Rate", format!("sum by (span_name) ({})", rate("calls_total", ""))),
        ("Errors", format!("sum by (span_name) ({failed})")),
        (
            "Duration, 90th percentile",
            format!("histogram_quantile(0.9, sum by (span_name, le) ({}))", rate("latency_bucket", "")),
        ),
    ];
    let own =
        |label| vec![("Metrics of the service", format!("count by (__name__) ({{{}}})", matcher(label, variable)))];
    std::iter::once(from_traces).chain(found.metrics.iter().take(LABELS_MAX).map(own)).collect()
}

/// Memory and CPU as cAdvisor or a client library reports them, or else a list of the pod's metrics.
fn pod_metrics(found: &Match, variable: &str) -> Vec<Queries> {
    let matchers: Vec<String> = found.metrics.iter().take(LABELS_MAX).map(|label| matcher(label, variable)).collect();
    let mut choices = Vec::new();
    for (memory, cpu) in [
        ("container_memory_working_set_bytes", "container_cpu_usage_seconds_total"),
        ("process_resident_memory_bytes", "process_cpu_seconds_total"),
    ] {
        choices.extend(matchers.iter().map(|pod| {
            vec![
                ("Memory of the pod", format!("max by (container) ({memory}{{{pod}}})")),
                ("CPU of the pod", format!("sum by (container) (rate({cpu}{{{pod}}}[$__rate_interval]))")),
            ]
        }));
    }
    choices.extend(matchers.iter().map(|pod| vec![("Metrics of the pod", format!("count by (__name__) ({{{pod}}})"))]));
    choices
}
