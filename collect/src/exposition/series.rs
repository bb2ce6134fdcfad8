//! The text of a series, and the labels that it implies.
//!
//! Every text has the syntax of Prometheus' text format, also for protobuf, so that one decoder serves all formats.
//! A text whose label `le` or `quantile` must be normalised begins with a mark that no page can put there.
use std::borrow::Cow;

use super::number::{canonical, parse_float};
use super::quote::{quote, show, unescape};
use super::{MetricType, ParseError, line};
use crate::relabel::LabelPairs;

/// The series of a sample, as the page spells it.
pub struct Series<'a> {
    text: &'a [u8],
}

impl<'a> Series<'a> {
    #[inline]
    pub(super) fn new(text: &'a [u8]) -> Self {
        Self { text }
    }

    /// A series whose label `bound` is normalised, with its text in `buffer`.
    #[inline]
    pub(super) fn with_bound(text: &[u8], bound: Bound, buffer: &'a mut Vec<u8>) -> Self {
        buffer.clear();
        buffer.push(bound as u8);
        buffer.extend_from_slice(text);
        Self { text: buffer }
    }

    /// Series with equal texts have equal labels. Series with different texts may have equal labels, too.
    #[inline]
    pub fn text(&self) -> &[u8] {
        self.text
    }

    /// The labels with an empty value, which [`Self::labels`] leaves out.
    pub fn empty_names(&self) -> Result<Vec<Cow<'a, str>>, ParseError> {
        let mut names = Vec::new();
        line::series(self.split_mark().1, |name, value| {
            names.extend(str::from_utf8(name).ok().filter(|_| value.is_empty()).map(unescape));
        })?;
        Ok(names)
    }

    fn split_mark(&self) -> (Option<Bound>, &'a [u8]) {
        let bound = [Bound::Le, Bound::Quantile].into_iter().find(|bound| self.text.first() == Some(&(*bound as u8)));
        (bound, &self.text[usize::from(bound.is_some())..])
    }

    /// Replaces `labels` with those of the series, `__name__` included, sorted by name.
    ///
    /// Fails if a name occurs twice or is not UTF-8. An empty name passes, because relabelling may still remove it.
    pub fn labels(&self, labels: &mut LabelPairs<'a>) -> Result<(), ParseError> {
        labels.clear();
        let (bound, text) = self.split_mark();
        let mut spelled = Vec::with_capacity(8);
        let name = line::series(text, |name, value| spelled.extend((!value.is_empty()).then_some((name, value))))?.name;
        spelled.extend((!name.is_empty()).then_some((&b"__name__"[..], name)));

        let invalid = |_| ParseError(format!("invalid metric name or label names: {}", quote(text)));
        let decode = |bytes: &'a [u8]| str::from_utf8(bytes).map(unescape).map_err(invalid);
        let mut pairs = Vec::with_capacity(spelled.len());
        for (name, value) in spelled {
            let number = bound.filter(|bound| bound.name() == name).and_then(|_| parse_float(value));
            let value = number.map_or_else(|| decode(value), |number| Ok(Cow::Owned(canonical(number))))?;
            pairs.push((decode(name)?, value));
        }
        pairs.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        if let Some(twice) = pairs.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            let name = show(twice[0].0.as_bytes());
            return Err(ParseError(format!("label name \"{name}\" is not unique: invalid sample")));
        }
        pairs.into_iter().for_each(|(name, value)| labels.push(name, value));
        Ok(())
    }
}

/// The label that tells the parts of a histogram or a summary apart. Its number is the mark in a text.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Bound {
    Le = 1,
    Quantile = 2,
}

impl Bound {
    #[inline]
    pub(super) fn for_type(metric_type: MetricType) -> Option<Self> {
        match metric_type {
            MetricType::Histogram => Some(Self::Le),
            MetricType::Summary => Some(Self::Quantile),
            _ => None,
        }
    }

    #[inline]
    pub(super) fn name(self) -> &'static [u8] {
        match self {
            Self::Le => b"le",
            Self::Quantile => b"quantile",
        }
    }
}

/// Writes texts for series that no page spells. The name comes last, so that the parts of a histogram share the labels.
#[derive(Default)]
pub(super) struct Speller {
    text: Vec<u8>,
    labels_end: usize,
}

impl Speller {
    /// Begins a series without labels.
    pub(super) fn clear(&mut self) {
        self.text.clear();
        self.text.push(b'{');
        self.labels_end = 1;
    }

    /// Adds a label to all following series. Both words are escaped already.
    pub(super) fn label(&mut self, name: &[u8], value: &[u8]) {
        self.text.truncate(self.labels_end);
        self.write_label(name, value);
        self.labels_end = self.text.len();
    }

    /// The series with the labels so far, an escaped name, and perhaps a bound.
    pub(super) fn series(&mut self, name: &[u8], suffix: &str, bound: Option<(Bound, f64)>) -> Series<'_> {
        self.text.truncate(self.labels_end);
        if let Some((bound, value)) = bound {
            self.write_label(bound.name(), canonical(value).as_bytes());
        }
        self.write(&[b"\"", name, suffix.as_bytes(), b"\"}"]);
        Series::new(&self.text)
    }

    fn write_label(&mut self, name: &[u8], value: &[u8]) {
        self.write(&[b"\"", name, b"\"=\"", value, b"\","]);
    }

    fn write(&mut self, pieces: &[&[u8]]) {
        pieces.iter().for_each(|piece| self.text.extend_from_slice(piece));
    }
}

/// Escapes a word for [`Speller`].
pub(super) fn escape(word: &str) -> Cow<'_, str> {
    match memchr::memchr2(b'\\', b'"', word.as_bytes()) {
        None => Cow::Borrowed(word),
        Some(_) => Cow::Owned(word.replace('\\', "\\\\").replace('"', "\\\"")),
    }
}
