//! The small messages of `io.prometheus.client`. Repeated fields are walked, never collected.
use super::wire::{Field, fields};
use crate::exposition::exemplar::ExemplarLabels;
use crate::exposition::quote::{quote, show};
use crate::exposition::series::{Speller, escape};
use crate::exposition::{Exemplar, MetricType, ParseError};

/// A `MetricFamily` without its metrics.
pub(super) struct Family<'a> {
    pub(super) name: &'a str,
    pub(super) help: &'a str,
    pub(super) unit: &'a str,
    pub(super) metric_type: MetricType,
    /// Number of the field of `Metric` that holds a value of this type.
    value_field: u64,
}

impl<'a> Family<'a> {
    /// Returns `None` for a family without metrics.
    pub(super) fn read(bytes: &'a [u8]) -> Result<Option<Self>, ParseError> {
        let [mut name, mut help, mut unit]: [&[u8]; 3] = Default::default();
        let mut type_number = 0;
        let mut has_metrics = false;
        for field in fields(bytes, "MetricFamily") {
            match field? {
                (1, field) => name = field.bytes("Name")?,
                (2, field) => help = field.bytes("Help")?,
                (3, field) => type_number = field.unsigned("Type")? as i32,
                (4, field) => has_metrics = field.bytes("Metric").map(|_| true)?,
                (5, field) => unit = field.bytes("Unit")?,
                _ => {}
            }
        }
        if !has_metrics {
            return Ok(None);
        }
        let shown = || quote(name);
        let name = valid_name(name).ok_or_else(|| ParseError(format!("invalid metric name: {}", show(name))))?;
        let help = str::from_utf8(help)
            .map_err(|_| ParseError(format!("invalid help for metric {}: {}", shown(), show(help))))?;
        let (metric_type, value_field) = match type_number {
            0 => (MetricType::Counter, 3),
            1 => (MetricType::Gauge, 2),
            2 => (MetricType::Summary, 4),
            3 => (MetricType::Unknown, 5),
            4 => (MetricType::Histogram, 7),
            5 => (MetricType::GaugeHistogram, 7),
            other => return Err(ParseError(format!("unknown metric type for metric {}: {other}", shown()))),
        };
        Ok(Some(Self { name, help, unit: str::from_utf8(unit).unwrap_or(""), metric_type, value_field }))
    }

    /// Reads a `Metric` and writes its labels to `speller`. Returns the message of its value, and its time in Unix ms.
    pub(super) fn read_metric<'m>(
        &self,
        bytes: &'m [u8],
        speller: &mut Speller,
    ) -> Result<(&'m [u8], Option<i64>), ParseError> {
        let mut value: &[u8] = &[];
        let mut time_ms = 0;
        speller.clear();
        for field in fields(bytes, "Metric") {
            match field? {
                (1, field) => {
                    let (name, value) = label_pair(field)?;
                    let name =
                        valid_name(name).ok_or_else(|| ParseError(format!("invalid label name: {}", show(name))))?;
                    let value = str::from_utf8(value)
                        .map_err(|_| ParseError(format!("invalid label value: {}", show(value))))?;
                    speller.label(escape(name).as_bytes(), escape(value).as_bytes());
                }
                (6, field) => time_ms = field.unsigned("TimestampMs")?.cast_signed(),
                (number, field) if number == self.value_field => value = field.bytes("Value")?,
                _ => {}
            }
        }
        Ok((value, known(time_ms)))
    }
}

/// A `Counter`, a `Gauge` or an `Untyped`.
#[derive(Default)]
pub(super) struct Scalar {
    pub(super) value: f64,
    pub(super) exemplar: Option<Exemplar>,
    pub(super) start_ms: Option<i64>,
}

impl Scalar {
    pub(super) fn read(bytes: &[u8], metric_type: MetricType) -> Result<Self, ParseError> {
        let is_counter = metric_type == MetricType::Counter;
        let mut scalar = Self::default();
        for field in fields(bytes, if is_counter { "Counter" } else { "Gauge" }) {
            match field? {
                (1, field) => scalar.value = field.double("Value")?,
                (2, field) if is_counter => scalar.exemplar = exemplar(field)?,
                (3, field) if is_counter => scalar.start_ms = known(field.time_ms("StartTimestamp")?),
                _ => {}
            }
        }
        Ok(scalar)
    }
}

/// A `Summary` without its quantiles.
#[derive(Default)]
pub(super) struct Summary {
    pub(super) count: f64,
    pub(super) sum: f64,
    pub(super) start_ms: Option<i64>,
}

impl Summary {
    pub(super) fn read(bytes: &[u8]) -> Result<Self, ParseError> {
        let mut summary = Self::default();
        for field in fields(bytes, "Summary") {
            match field? {
                (1, field) => summary.count = field.unsigned("SampleCount")? as f64,
                (2, field) => summary.sum = field.double("SampleSum")?,
                (4, field) => summary.start_ms = known(field.time_ms("StartTimestamp")?),
                _ => {}
            }
        }
        Ok(summary)
    }
}

/// Reads a `Quantile`: its rank and its value.
pub(super) fn quantile(field: Field<'_>) -> Result<(f64, f64), ParseError> {
    let (mut rank, mut value) = (0.0, 0.0);
    for field in fields(field.bytes("Quantile")?, "Quantile") {
        match field? {
            (1, field) => rank = field.double("Quantile")?,
            (2, field) => value = field.double("Value")?,
            _ => {}
        }
    }
    Ok((rank, value))
}

/// Reads an `Exemplar`. Returns `None` for one that is too large to keep.
pub(super) fn exemplar(field: Field<'_>) -> Result<Option<Exemplar>, ParseError> {
    let mut labels = ExemplarLabels::default();
    let mut value = 0.0;
    let mut time_ms = None;
    for field in fields(field.bytes("Exemplar")?, "Exemplar") {
        match field? {
            (1, field) => label_pair(field).map(|(name, value)| labels.push(name, value))?,
            (2, field) => value = field.double("Value")?,
            (3, field) => time_ms = Some(field.time_ms("Timestamp")?),
            _ => {}
        }
    }
    Ok(labels.finish(value, time_ms))
}

/// A time, unless it is 0, which stands for none.
pub(super) fn known(time_ms: i64) -> Option<i64> {
    (time_ms != 0).then_some(time_ms)
}

fn label_pair(field: Field<'_>) -> Result<(&[u8], &[u8]), ParseError> {
    let [mut name, mut value]: [&[u8]; 2] = Default::default();
    for field in fields(field.bytes("Label")?, "LabelPair") {
        match field? {
            (1, field) => name = field.bytes("Name")?,
            (2, field) => value = field.bytes("Value")?,
            _ => {}
        }
    }
    Ok((name, value))
}

fn valid_name(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|name| !name.is_empty())
}
