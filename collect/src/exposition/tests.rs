//! Pages as targets send them, and as they break.
mod protobuf;
mod text;

use std::fmt::Write;

use proptest::prelude::*;

use super::*;
use crate::config::ScrapeProtocol;
use crate::relabel::LabelPairs;

const PLAIN: Options = options(false, false, false);
const NATIVE: Options = options(true, false, false);
const CONVERT: Options = options(false, false, true);

const fn options(native: bool, classic: bool, convert: bool) -> Options {
    Options {
        scrape_native_histograms: native,
        always_scrape_classic_histograms: classic,
        convert_classic_histograms_to_nhcb: convert,
    }
}

/// Writes a line for each call.
#[derive(Default)]
struct Recorder {
    lines: Vec<String>,
    texts: Vec<Vec<u8>>,
    histograms: Vec<HistogramMessage>,
}

impl Sink for Recorder {
    type Error = ParseError;

    fn metadata(&mut self, family: &str, metric_type: u8, help: &str, unit: &str) -> Result<(), ParseError> {
        self.lines.push(format!("# {family}|{metric_type}|{help}|{unit}"));
        Ok(())
    }

    fn sample(&mut self, series: &Series<'_>, sample: Sample<'_>) -> Result<(), ParseError> {
        let mut labels = LabelPairs::default();
        series.labels(&mut labels)?;
        let mut line = labels.get("__name__").to_owned();
        labels.iter().filter(|(name, _)| *name != "__name__").for_each(|(n, v)| write!(line, ",{n}={v}").unwrap());
        match sample.value {
            Value::Float(value) => write!(line, " {value}").unwrap(),
            Value::Histogram(message) => {
                self.histograms.push(message.clone());
                line += &describe(message);
            }
        }
        line.extend(sample.time_ms.map(|time_ms| format!(" @{time_ms}")));
        line.extend(sample.start_ms.map(|start_ms| format!(" from {start_ms}")));
        line.extend(sample.exemplars.iter().map(|e| format!(" # {:?} {} {:?}", e.labels, e.value, e.time_ms)));
        self.lines.push(line);
        self.texts.push(series.text().to_vec());
        Ok(())
    }
}

fn describe(message: &HistogramMessage) -> String {
    let kind = if message.count_float.is_some() { "float" } else { "int" };
    let h = message.clone().into_histogram().unwrap();
    let buckets: Vec<_> = h.negative.iter().chain(h.positive.iter()).map(|(i, count)| format!("{i}:{count}")).collect();
    format!(" {kind} s{} n{} sum{} {:?} {}", message.schema, h.count, h.sum, h.bounds(), buckets.join(","))
}

fn record(format: Format, options: Options, page: impl AsRef<[u8]>) -> Result<Recorder, ParseError> {
    let mut recorder = Recorder::default();
    parse(format, options, page.as_ref(), &mut recorder).map(|()| recorder)
}

/// The recorded lines, or the error text alone.
fn read(format: Format, options: Options, page: impl AsRef<[u8]>) -> Vec<String> {
    record(format, options, page).map_or_else(|why| vec![why.0], |recorder| recorder.lines)
}

#[test]
fn the_content_type_chooses_the_format() {
    for (header, format) in [
        ("text/plain", Format::Text),
        ("Text/Plain ; version=0.0.4; charset=\"utf-8\";", Format::Text),
        ("application/openmetrics-text; version=1.0.0; escaping=allow-utf-8", Format::OpenMetrics),
        (
            "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited",
            Format::Protobuf,
        ),
    ] {
        assert_eq!(Format::of(header, Some(ScrapeProtocol::PrometheusProto)), Ok(format), "{header}");
    }
    for (header, reason) in [
        ("", "non-compliant scrape target sending blank Content-Type and no fallback_scrape_protocol specified for"),
        ("text/html", "received unsupported Content-Type \"text/html\" and no fallback_scrape_protocol specified for"),
        (
            "text/",
            "cannot parse Content-Type \"text/\" and no fallback_scrape_protocol for target\nmime: expected token",
        ),
        ("text/plain; charset", "mime: invalid media parameter"),
        ("text/plain; a=1; A=2", "mime: duplicate parameter name"),
    ] {
        assert!(Format::of(header, None).unwrap_err().0.contains(reason), "{header}");
        assert_eq!(Format::of(header, Some(ScrapeProtocol::OpenMetricsText0_0_1)), Ok(Format::OpenMetrics));
    }
}

#[test]
fn bounds_are_written_as_in_prometheus() {
    let values = [1.0, -0.0, 0.25, 1e-4, 1e-5, 100_000.0, 1e6, 1_234_567.0, -2e100, f64::INFINITY, f64::NAN];
    let texts = "1.0 0.0 0.25 0.0001 1e-05 100000.0 1e+06 1.234567e+06 -2e+100 +Inf NaN";
    assert_eq!(values.map(number::canonical).join(" "), texts);
}

#[test]
fn an_empty_page_has_no_samples() {
    for format in [Format::Text, Format::OpenMetrics, Format::Protobuf] {
        assert!(read(format, PLAIN, "").is_empty());
    }
}

proptest! {
    #[test]
    fn garbage_never_panics(bytes: Vec<u8>) {
        fuzz(&bytes);
    }

    #[test]
    fn damaged_pages_never_panic(
        page in prop::sample::select(vec![text::TEXT.into(), text::OPEN_METRICS.into(), protobuf::page()]),
        changes in prop::collection::vec(
            (any::<prop::sample::Index>(), prop_oneof![any::<u8>(), prop::sample::select(&b"\"\\{}=, \n#1\0"[..])]),
            1..4,
        ),
    ) {
        let mut page: Vec<u8> = page;
        changes.iter().for_each(|(index, byte)| *index.get_mut(&mut page) = *byte);
        fuzz(&page);
    }
}

#[test]
fn pages_cut_anywhere_never_panic() {
    for page in [text::TEXT.into(), text::OPEN_METRICS.into(), protobuf::page()] {
        (0..page.len()).for_each(|end| fuzz(&page[..end]));
    }
}
