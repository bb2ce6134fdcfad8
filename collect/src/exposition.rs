//! The pages of targets: Prometheus' text, OpenMetrics and protobuf.
//!
//! Start at [`parse`]. It gives each sample to a [`Sink`], and decodes labels only when the sink asks for them.
mod buckets;
mod classic;
mod content_type;
mod exemplar;
mod fuzz;
mod lexer;
mod line;
mod native;
mod number;
mod protobuf;
mod quote;
mod series;
#[cfg(test)]
mod tests;
mod text;

pub use fuzz::fuzz;
pub use native::limit_buckets;
pub use series::Series;
use trine_query::promql::histogram::wire::HistogramMessage;

use self::lexer::Dialect;

/// Form of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    OpenMetrics,
    Protobuf,
}

/// The job's settings for histograms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    pub scrape_native_histograms: bool,
    pub always_scrape_classic_histograms: bool,
    pub convert_classic_histograms_to_nhcb: bool,
}

/// Reason why a page cannot be read, in Prometheus' words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(pub String);

/// Takes the content of a page. An error ends the parsing.
pub trait Sink {
    type Error: From<ParseError>;

    /// Gets each family once, before its samples. `metric_type` has the numbers of remote write.
    ///
    /// A page that returns to a family after another one announces it again.
    fn metadata(&mut self, family: &str, metric_type: u8, help: &str, unit: &str) -> Result<(), Self::Error>;

    fn sample(&mut self, series: &Series<'_>, sample: Sample<'_>) -> Result<(), Self::Error>;
}

/// A value of a series, with the facts that the page gives about it.
pub struct Sample<'a> {
    pub value: Value<'a>,
    /// Unix ms, if the page names a time.
    pub time_ms: Option<i64>,
    /// Unix ms at which the series began to count.
    pub start_ms: Option<i64>,
    pub exemplars: &'a [Exemplar],
}

/// The value of a sample.
pub enum Value<'a> {
    Float(f64),
    /// A valid native histogram. Its times are 0.
    Histogram(&'a mut HistogramMessage),
}

/// One observation behind a sample.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    /// Sorted by name, with at most 128 characters in all.
    pub labels: Vec<(String, String)>,
    pub value: f64,
    pub time_ms: Option<i64>,
}

/// Type of a family, numbered as in remote write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum MetricType {
    #[default]
    Unknown = 0,
    Counter = 1,
    Gauge = 2,
    Histogram = 3,
    GaugeHistogram = 4,
    Summary = 5,
    Info = 6,
    StateSet = 7,
}

/// Reads a whole page. An empty page has no samples in any format, as in Prometheus.
pub fn parse<S: Sink>(format: Format, options: Options, page: &[u8], sink: &mut S) -> Result<(), S::Error> {
    match format {
        _ if page.is_empty() => Ok(()),
        Format::Text => text::parse(Dialect::Text, options, page, sink),
        Format::OpenMetrics => text::parse(Dialect::OpenMetrics, options, page, sink),
        Format::Protobuf => protobuf::parse(options, page, sink),
    }
}
