//! Numbers of the fields that hold texts in OTLP's messages, and of those on the way to them.
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;

use self::Kind::{Message, Text};

/// A request of one of the three export services, or a span of one.
pub(crate) trait Export: prost::Message + Default {
    /// Its texts.
    const TEXTS: Fields;
    /// Whether its records are lists of data points.
    const HAS_POINTS: bool = false;

    /// Reads a message that keeps parts of the body without copying them. `None` leaves the work to [`super::decode`].
    fn decode_shared(_body: &bytes::Bytes) -> Option<Self> {
        None
    }
}

impl Export for ExportTraceServiceRequest {
    const TEXTS: Fields = Fields(&[(1, Message(&RESOURCE_SPANS))]);
}

impl Export for Span {
    const TEXTS: Fields = Fields(SPAN.0);
}

impl Export for ExportLogsServiceRequest {
    const TEXTS: Fields = Fields(&[(1, Message(&RESOURCE_LOGS))]);
}

impl Export for ExportMetricsServiceRequest {
    const TEXTS: Fields = Fields(&[(1, Message(&RESOURCE_METRICS))]);
    const HAS_POINTS: bool = true;
}

/// Fields of a message by number. All others hold no text.
#[derive(Debug)]
pub(crate) struct Fields(&'static [(u32, Kind)]);

/// Content of a field.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Text,
    Message(&'static Fields),
}

impl Fields {
    pub(super) fn kind_of(&self, number: u32) -> Option<Kind> {
        self.0.iter().find(|(known, _)| *known == number).map(|(_, kind)| *kind)
    }
}

static ANY_VALUE: Fields = Fields(&[(1, Text), (5, Message(&ARRAY_VALUE)), (6, Message(&KEY_VALUE_LIST))]);
static ARRAY_VALUE: Fields = Fields(&[(1, Message(&ANY_VALUE))]);
static KEY_VALUE_LIST: Fields = Fields(&[(1, Message(&KEY_VALUE))]);
static KEY_VALUE: Fields = Fields(&[(1, Text), (2, Message(&ANY_VALUE))]);
static SCOPE: Fields = Fields(&[(1, Text), (2, Text), (3, Message(&KEY_VALUE))]);
static ENTITY_REF: Fields = Fields(&[(1, Text), (2, Text), (3, Text), (4, Text)]);
static RESOURCE: Fields = Fields(&[(1, Message(&KEY_VALUE)), (3, Message(&ENTITY_REF))]);

static RESOURCE_SPANS: Fields = Fields(&[(1, Message(&RESOURCE)), (2, Message(&SCOPE_SPANS)), (3, Text)]);
static SCOPE_SPANS: Fields = Fields(&[(1, Message(&SCOPE)), (2, Message(&SPAN)), (3, Text)]);
static SPAN: Fields = Fields(&[
    (3, Text),
    (5, Text),
    (9, Message(&KEY_VALUE)),
    (11, Message(&EVENT)),
    (13, Message(&LINK)),
    (15, Message(&STATUS)),
]);
static EVENT: Fields = Fields(&[(2, Text), (3, Message(&KEY_VALUE))]);
static LINK: Fields = Fields(&[(3, Text), (4, Message(&KEY_VALUE))]);
static STATUS: Fields = Fields(&[(2, Text)]);

static RESOURCE_LOGS: Fields = Fields(&[(1, Message(&RESOURCE)), (2, Message(&SCOPE_LOGS)), (3, Text)]);
static SCOPE_LOGS: Fields = Fields(&[(1, Message(&SCOPE)), (2, Message(&LOG_RECORD)), (3, Text)]);
static LOG_RECORD: Fields = Fields(&[(3, Text), (5, Message(&ANY_VALUE)), (6, Message(&KEY_VALUE)), (12, Text)]);

static RESOURCE_METRICS: Fields = Fields(&[(1, Message(&RESOURCE)), (2, Message(&SCOPE_METRICS)), (3, Text)]);
static SCOPE_METRICS: Fields = Fields(&[(1, Message(&SCOPE)), (2, Message(&METRIC)), (3, Text)]);
static METRIC: Fields = Fields(&[
    (1, Text),
    (2, Text),
    (3, Text),
    (5, Message(&NUMBERS)),
    (7, Message(&NUMBERS)),
    (9, Message(&HISTOGRAMS)),
    (10, Message(&EXPONENTIAL_HISTOGRAMS)),
    (11, Message(&SUMMARIES)),
    (12, Message(&KEY_VALUE)),
]);
static NUMBERS: Fields = Fields(&[(1, Message(&NUMBER))]);
static NUMBER: Fields = Fields(&[(5, Message(&EXEMPLAR)), (7, Message(&KEY_VALUE))]);
static HISTOGRAMS: Fields = Fields(&[(1, Message(&HISTOGRAM))]);
static HISTOGRAM: Fields = Fields(&[(8, Message(&EXEMPLAR)), (9, Message(&KEY_VALUE))]);
static EXPONENTIAL_HISTOGRAMS: Fields = Fields(&[(1, Message(&EXPONENTIAL_HISTOGRAM))]);
static EXPONENTIAL_HISTOGRAM: Fields = Fields(&[(1, Message(&KEY_VALUE)), (11, Message(&EXEMPLAR))]);
static SUMMARIES: Fields = Fields(&[(1, Message(&SUMMARY))]);
static SUMMARY: Fields = Fields(&[(7, Message(&KEY_VALUE))]);
static EXEMPLAR: Fields = Fields(&[(7, Message(&KEY_VALUE))]);
