//! Exemplars as remote write spells them, and as shards keep them.
use crate::decode::wire::{Field, WireError, fields};

/// An exemplar as remote write spells it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Exemplar<'a> {
    /// In name order.
    pub(crate) labels: Vec<(&'a str, &'a str)>,
    pub(crate) value: f64,
    pub(crate) time_ms: i64,
}

impl<'a> Exemplar<'a> {
    /// Reads a `prometheus.Exemplar`. Labels that are not UTF-8 are an error.
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, WireError> {
        let mut exemplar = Self::default();
        let mut walk = fields(bytes, "Exemplar");
        while let Some((number, field)) = walk.next_field()? {
            match (number, field) {
                (1, Field::Bytes(label)) => exemplar.labels.push(label_of(label)?),
                (2, Field::Fixed64(bits)) => exemplar.value = f64::from_bits(bits),
                (3, Field::Varint(time_ms)) => exemplar.time_ms = time_ms as i64,
                _ => {}
            }
        }
        exemplar.labels.sort_unstable();
        Ok(exemplar)
    }
}

/// Most characters of an exemplar's labels, names and values together.
pub(crate) const CHARS_MAX: usize = 128;

/// The time of an exemplar that is kept: its labels are no longer than Prometheus takes them.
pub(crate) fn kept_time_ms(bytes: &[u8]) -> Result<Option<i64>, WireError> {
    let exemplar = Exemplar::decode(bytes)?;
    let chars: usize = exemplar.labels.iter().map(|(n, v)| n.chars().count() + v.chars().count()).sum();
    Ok((chars <= CHARS_MAX).then_some(exemplar.time_ms))
}

fn label_of(bytes: &[u8]) -> Result<(&str, &str), WireError> {
    let (mut name, mut value) = ("", "");
    let mut walk = fields(bytes, "Label");
    let text = |b| std::str::from_utf8(b).map_err(|_| WireError { message: "Label" });
    while let Some((number, field)) = walk.next_field()? {
        match (number, field) {
            (1, Field::Bytes(b)) => name = text(b)?,
            (2, Field::Bytes(b)) => value = text(b)?,
            _ => {}
        }
    }
    Ok((name, value))
}
