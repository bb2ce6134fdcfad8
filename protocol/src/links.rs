//! Document of `/trine/v1/links`: the labels by which spans, log lines and metrics name the same thing.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Ways from one signal to another, as the data of a tenant have them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Links {
    #[schema(required)]
    pub service: Match,
    #[schema(required)]
    pub pod: Match,
    #[schema(required)]
    pub namespace: Match,
    #[schema(required)]
    pub trace_id: TraceId,
}

/// Names of one thing in the three signals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Match {
    /// Resource attribute of spans.
    #[schema(required)]
    pub span_attribute: Option<String>,
    /// Labels of log lines, best match first.
    #[schema(required)]
    pub logs: Vec<Label>,
    /// Labels of metrics, best match first.
    #[schema(required)]
    pub metrics: Vec<Label>,
}

/// A label whose values name services, pods or namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Label {
    #[schema(required)]
    pub label: String,
    /// Whether values have the form `namespace/value`. Match them with `=~"(.*/)?VALUE"`.
    #[schema(required)]
    pub prefixed: bool,
    /// Whether a selector takes the label. Otherwise it is structured metadata, which needs a filter.
    #[schema(required)]
    pub stream: bool,
}

/// Places of trace ids outside traces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct TraceId {
    /// Structured metadata of log lines. Without it, search the lines for the id as text.
    #[schema(required)]
    pub log_field: Option<String>,
    /// Label of exemplars.
    #[schema(required)]
    pub exemplar_label: Option<String>,
}
