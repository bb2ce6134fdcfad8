//! Joins the lines of a classic histogram into one native histogram with custom buckets.
use super::created::LabelsKey;
use crate::exposition::classic::Classic;
use crate::exposition::exemplar::TimedExemplars;
use crate::exposition::line::{self, Tail};
use crate::exposition::number::parse_float;
use crate::exposition::series::{Bound, Speller};
use crate::exposition::{ParseError, Sample, Sink, Value, native};

/// The role of a line in a classic histogram.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Bucket { le: f64 },
    Count,
    Sum,
}

impl Part {
    /// The role of the series `name` in the histogram `family`, if it has one.
    pub(super) fn from_name(family: &[u8], name: &[u8], le: Option<&[u8]>) -> Option<Self> {
        match name.strip_prefix(family)? {
            b"_bucket" => parse_float(le?).filter(|le| !le.is_nan()).map(|le| Self::Bucket { le }),
            b"_count" => Some(Self::Count),
            b"_sum" => Some(Self::Sum),
            _ => None,
        }
    }
}

/// The histogram whose lines are being read.
#[derive(Default)]
pub(super) struct Conversion<'a> {
    open: Option<Open<'a>>,
    classic: Classic,
    exemplars: TimedExemplars,
    speller: Speller,
}

/// The facts that the first line of a histogram gives.
struct Open<'a> {
    family: &'a [u8],
    key: LabelsKey,
    time_ms: Option<i64>,
    start_ms: Option<i64>,
}

impl<'a> Conversion<'a> {
    /// Whether a line with the labels `key` belongs to the open histogram.
    pub(super) fn continues(&self, key: LabelsKey) -> bool {
        self.open.as_ref().is_some_and(|open| open.key == key)
    }

    /// Begins a histogram with the labels of the series `text`, unless one is open.
    pub(super) fn open(
        &mut self,
        family: &'a [u8],
        key: LabelsKey,
        text: &[u8],
        time_ms: Option<i64>,
        start_ms: Option<i64>,
    ) -> Result<(), ParseError> {
        if self.open.is_none() {
            self.open = Some(Open { family, key, time_ms, start_ms });
            self.classic.clear();
            self.speller.clear();
            line::series(text, |name, value| {
                if name != Bound::Le.name() {
                    self.speller.label(name, value);
                }
            })?;
        }
        Ok(())
    }

    /// Adds a line to the open histogram.
    pub(super) fn add(&mut self, part: Part, tail: &Tail) -> Result<(), ParseError> {
        match part {
            Part::Bucket { le } => self.classic.add_bucket(le, tail.value)?,
            Part::Count => self.classic.count = Some(tail.value),
            Part::Sum => self.classic.sum = tail.value,
        }
        self.exemplars.push(tail.exemplar.clone());
        Ok(())
    }

    /// Gives the open histogram to the sink. Prometheus drops one whose lines contradict each other, without an error.
    #[inline]
    pub(super) fn flush<S: Sink>(&mut self, sink: &mut S) -> Result<(), S::Error> {
        let Some(Open { family, time_ms, start_ms, .. }) = self.open.take() else { return Ok(()) };
        let exemplars = std::mem::take(&mut self.exemplars).sorted();
        let Ok(mut histogram) = self.classic.convert() else { return Ok(()) };
        native::fit_to_store(&mut histogram)?;
        let sample = Sample { value: Value::Histogram(&mut histogram), time_ms, start_ms, exemplars: &exemplars };
        sink.sample(&self.speller.series(family, "", None), sample)
    }
}
