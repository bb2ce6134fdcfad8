//! The table of tools, and the steps around each call. Descriptions are constants, so they never have stored text.
use std::time::Instant;

use futures::future::BoxFuture;
use rmcp::model::ToolAnnotations;
use serde_json::{Map, Value, json};

use super::answer::Answer;
use super::arguments::Kind::{Count, Labels, Switch, Text, Word};
use super::arguments::{Arguments, Parameter};
use super::{alerts, docs, explain, logs, metrics, names, search, trace, usage};
use crate::error::{ApiError, Family};
use crate::request::call::Call;
use crate::request::tenant::tenant_of;

type Run = for<'a> fn(&'a Arguments<'a>) -> BoxFuture<'a, Result<Answer, ApiError>>;

pub(super) struct Tool {
    pub(super) name: &'static str,
    description: &'static str,
    parameters: &'static [Parameter],
    required: &'static [&'static str],
    /// Language in the list of running queries. A tool without one takes a single tenant, as its route does.
    language: Option<&'static str>,
    run: Run,
}

impl Tool {
    pub(super) fn describe(&self) -> rmcp::model::Tool {
        let properties = Value::Object(self.parameters.iter().map(Parameter::schema).collect());
        let schema = [("type", json!("object")), ("properties", properties), ("required", json!(self.required))];
        let schema: Map<String, Value> = schema.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let hints = ToolAnnotations::new().read_only(true).destructive(false).idempotent(true).open_world(false);
        rmcp::model::Tool::new(self.name, self.description, schema).with_annotations(hints)
    }

    /// Runs the tool, and counts its outcome, because the status of the request is 200 after a failure, too.
    pub(super) async fn call(&self, call: &Call, sent: Map<String, Value>) -> Result<Answer, ApiError> {
        let started = Instant::now();
        let outcome = self.answer(call, &sent).await;
        let status = outcome.as_ref().map_or_else(|error| error.status(Family::Prometheus).as_u16(), |_| 200);
        call.api.registry().count_request("mcp_tool", status, started.elapsed());
        outcome
    }

    async fn answer(&self, call: &Call, sent: &Map<String, Value>) -> Result<Answer, ApiError> {
        let arguments = Arguments::read(call, self.parameters, sent)?;
        for name in self.required {
            arguments.values.required(name)?;
        }
        let Some(language) = self.language else {
            tenant_of(&call.headers, false)?;
            return (self.run)(&arguments).await;
        };
        let text = arguments.values.get_any(&["query", "filter-query", "selector"]).unwrap_or(self.name);
        call.list(language, text).run((self.run)(&arguments)).await
    }
}

const START: Parameter = Parameter("start", Text, "RFC 3339, or relative such as -15m. Default: an hour before end.");
const END: Parameter = Parameter("end", Text, "Like start. Default: now.");
const STEP: Parameter = Parameter("step", Text, "Resolution, such as 30s. Default: 1/120 of the range.");
const CONTAINS: Parameter = Parameter("contains", Text, "Keeps only results with this text, in any case.");
const SPAN_METRICS: Parameter =
    Parameter("query", Text, "Such as { status = error } | rate() by (resource.service.name)");

/// The first seven have the names and parameters of Tempo's tools.
pub(super) static TOOLS: [Tool; 14] = [
    Tool {
        name: "traceql-search",
        description: "Finds traces with TraceQL, and shows some matching spans of each.",
        parameters: &[
            Parameter(
                "query",
                Text,
                r#"Such as { status = error }, or by their logs { .__logql__ = `{app="a"} |= "declined"` }"#,
            ),
            START,
            END,
            Parameter("limit", Count, "Max traces. Default: 20."),
        ],
        required: &["query"],
        language: Some("traceql"),
        run: |arguments| Box::pin(search::traces(arguments)),
    },
    Tool {
        name: "traceql-metrics-instant",
        description: "Counts or measures spans. Each series has one value for the whole range.",
        parameters: &[SPAN_METRICS, START, END],
        required: &["query"],
        language: Some("traceql"),
        run: |arguments| Box::pin(metrics::traceql(arguments, false)),
    },
    Tool {
        name: "traceql-metrics-range",
        description: "Counts or measures spans over time. Each series has min, max, mean, last and up to 30 means as points.",
        parameters: &[SPAN_METRICS, START, END, STEP],
        required: &["query"],
        language: Some("traceql"),
        run: |arguments| Box::pin(metrics::traceql(arguments, true)),
    },
    Tool {
        name: "get-trace",
        description: "Shows a trace as a tree, depth first. A large one is reduced to its failed and slow paths.",
        parameters: &[Parameter("trace_id", Text, "Up to 32 hex digits.")],
        required: &["trace_id"],
        language: Some("traceql"),
        run: |arguments| Box::pin(trace::get(arguments)),
    },
    Tool {
        name: "get-attribute-names",
        description: "Lists the attributes of spans, with their scopes.",
        parameters: &[
            Parameter("scope", Text, "resource, span, event, link, instrumentation or intrinsic. Default: all."),
            CONTAINS,
            START,
            END,
        ],
        required: &[],
        language: Some("traceql"),
        run: |arguments| Box::pin(names::attributes(arguments)),
    },
    Tool {
        name: "get-attribute-values",
        description: "Lists the values of one attribute of spans.",
        parameters: &[
            Parameter("name", Text, "With its scope, such as span.http.route"),
            Parameter("filter-query", Text, "Looks only at these spans, such as { kind = server && status = error }"),
            CONTAINS,
            START,
            END,
        ],
        required: &["name"],
        language: Some("traceql"),
        run: |arguments| Box::pin(names::attribute_values(arguments)),
    },
    Tool {
        name: "docs-traceql",
        description: "Explains a part of TraceQL, with examples.",
        parameters: &[Parameter("name", Word(&docs::NAMES), "The part.")],
        required: &["name"],
        language: Some("traceql"),
        run: |arguments| Box::pin(std::future::ready(Ok(docs::page(&arguments.text("name"))))),
    },
    Tool {
        name: "promql",
        description: "Queries metrics. The highest series come first. Over a range, each has min, max, mean, last and up to 30 means as points.",
        parameters: &[
            Parameter(
                "query",
                Text,
                r#"PromQL. A matcher __logql__ or __traceql__ filters by another signal: up{__logql__=`on(pod) {app="a"} |= "panic"`}"#,
            ),
            Parameter("start", Text, "RFC 3339, or relative such as -15m. Without it, the query is instant, at end."),
            END,
            STEP,
        ],
        required: &["query"],
        language: Some("promql"),
        run: |arguments| Box::pin(metrics::promql(arguments)),
    },
    Tool {
        name: "logql",
        description: "Queries logs, newest first. Lines of one pattern are folded into a count and their newest line with its labels. A metric query answers like promql, and is instant without start.",
        parameters: &[
            Parameter(
                "query",
                Text,
                r#"LogQL. A filter __traceql__ or __promql__ asks another signal: {app="a"} | __traceql__=`{ status = error }`"#,
            ),
            START,
            END,
            STEP,
            Parameter("limit", Count, "Max lines to read. Default: 200."),
            Parameter("fold", Switch, "false shows each line."),
        ],
        required: &["query"],
        language: Some("logql"),
        run: |arguments| Box::pin(logs::logql(arguments)),
    },
    Tool {
        name: "log-patterns",
        description: "Counts all lines of some streams by pattern and level. A line may match several. In LogQL, |> `pattern` selects a pattern's lines.",
        parameters: &[Parameter("query", Text, r#"A selector, such as {service_name="cart"}"#), START, END],
        required: &["query"],
        language: Some("logql"),
        run: |arguments| Box::pin(logs::patterns(arguments)),
    },
    Tool {
        name: "list-names",
        description: "Lists metric names, label names, the values of a label, or the services of all signals.",
        parameters: &[
            Parameter("kind", Word(&["metrics", "labels", "values", "services"]), "The names to list."),
            Parameter("signal", Word(&["metrics", "logs"]), "For labels and values. Default: metrics."),
            Parameter("label", Text, "Needed for values."),
            Parameter(
                "selector",
                Text,
                r#"Looks only at these series or streams, such as {job="a"}. Not for services."#,
            ),
            CONTAINS,
            START,
            END,
        ],
        required: &["kind"],
        language: Some("names"),
        run: |arguments| Box::pin(names::list(arguments)),
    },
    Tool {
        name: "explain",
        description: "Says what changed against the time before, and names up to three suspect services with evidence from spans, logs and metrics. Give one of service, alert, promql, logql and traceql. A finding is a difference, and need not be the cause.",
        parameters: &[
            Parameter("service", Text, "Name of a service."),
            Parameter("alert", Text, "Name of an alert."),
            Parameter("labels", Labels, "Labels of that alert."),
            Parameter("promql", Text, "A query whose value has changed."),
            Parameter("logql", Text, "A query of logs."),
            Parameter("traceql", Text, "A selection of spans."),
            Parameter("start", Text, "RFC 3339, or relative such as -15m. Default: -10m, or the start of the alert."),
            END,
            Parameter("baseline_start", Text, "Start of the time to compare with. Default: the time before start."),
            Parameter("baseline_end", Text, "End of that time."),
            Parameter("limit", Count, "Max findings, up to 20. Default: 5."),
        ],
        required: &[],
        language: None,
        run: |arguments| Box::pin(explain::explain(arguments)),
    },
    Tool {
        name: "alerts",
        description: "Lists the firing alerts, and then the pending ones. The first alert of each rule has that rule.",
        parameters: &[Parameter("name", Text, "Keeps only alerts of this name.")],
        required: &[],
        language: None,
        run: |arguments| Box::pin(alerts::active(arguments)),
    },
    Tool {
        name: "usage",
        description: "Lists the largest metrics, log streams and operations by estimated bytes, with their readers. Each row has a command that would save bytes, for a person to review. Unread means unread in the observed time.",
        parameters: &[
            Parameter("signal", Word(&["metrics", "logs", "traces"]), "Default: all."),
            Parameter("unread", Switch, "true keeps only rows without a reader."),
            Parameter("limit", Count, "Max rows. Default: 20."),
        ],
        required: &[],
        language: None,
        run: |arguments| Box::pin(usage::usage(arguments)),
    },
];
