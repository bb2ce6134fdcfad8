//! Series that remote write 1.0 refuses, or of which it refuses samples, as its answer names them.
use std::borrow::Cow;
use std::fmt;

use super::decode::{Decoded, label_bytes};
use crate::decode::wire::{Field, WireError, fields};

/// Series by the reason for which samples of them were refused, as texts.
#[derive(Debug, Default)]
pub(super) struct Named {
    pub(super) too_new: Option<String>,
    pub(super) too_old: Option<String>,
    pub(super) too_large: Option<String>,
    pub(super) bad_histograms: Option<String>,
}

/// Series that are spelled out among those that are refused for their labels: senders log only the start of an answer.
const BAD_SERIES_NAMED: usize = 5;

/// Reason for refusing a series because of its labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BadLabels {
    NoMetricName,
    RepeatedName,
    EmptyName,
    NotUtf8,
}

impl BadLabels {
    /// Mimir's id of this error, without its prefix.
    pub(super) fn mimir_id(self) -> &'static str {
        match self {
            Self::NoMetricName => "missing-metric-name",
            Self::RepeatedName => "duplicate-label-names",
            Self::EmptyName | Self::NotUtf8 => "label-invalid",
        }
    }
}

impl fmt::Display for BadLabels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoMetricName => "no metric name",
            Self::RepeatedName => "repeated label name",
            Self::EmptyName => "empty label name",
            Self::NotUtf8 => "text that is not UTF-8",
        })
    }
}

/// Series that are refused for their labels.
#[derive(Debug, Default)]
pub(crate) struct BadSeries {
    pub(super) count: u64,
    /// Samples and histograms of all of them.
    pub(super) samples: u64,
    /// The first [`BAD_SERIES_NAMED`] of them, as texts.
    pub(super) named: Vec<(BadLabels, String)>,
}

impl BadSeries {
    /// Counts an encoded series with so many samples.
    pub(super) fn add(&mut self, why: BadLabels, samples: u64, series: &[u8]) -> Result<(), WireError> {
        self.count += 1;
        self.samples += samples;
        if self.named.len() < BAD_SERIES_NAMED {
            self.named.push((why, shown(series)?));
        }
        Ok(())
    }
}

/// About the longest text of a series in an error, in bytes: what a client sends may be as long as a body.
const SHOWN_BYTES_MAX: usize = 512;

/// Labels for an error, cut where they are long.
pub(super) fn show<T: AsRef<str>>(pairs: &[(T, T)]) -> String {
    let cut = |text: &str| text[..text.floor_char_boundary(SHOWN_BYTES_MAX)].to_owned();
    let mut out = String::from("{");
    for (at, (name, value)) in pairs.iter().enumerate() {
        let comma = if at == 0 { "" } else { ", " };
        out.push_str(&format!("{comma}{}={:?}", cut(name.as_ref()), cut(value.as_ref())));
        if out.len() > SHOWN_BYTES_MAX {
            out.truncate(out.floor_char_boundary(SHOWN_BYTES_MAX));
            out.push('…');
            return out;
        }
    }
    out.push('}');
    out
}

/// The part of a text that [`show`] uses. Bytes that are not UTF-8 are replaced.
fn start_of(text: &[u8]) -> Cow<'_, str> {
    // A character that is cut in half lies behind the part that is shown.
    String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES_MAX + 4)])
}

/// A series as it came.
pub(super) fn shown(series: &[u8]) -> Result<String, WireError> {
    let mut pairs = Vec::new();
    let mut walk = fields(series, "TimeSeries");
    // Each label takes a byte of the text at least.
    while let Some((number, field)) = walk.next_field()?.filter(|_| pairs.len() <= SHOWN_BYTES_MAX) {
        if let (1, Field::Bytes(bytes)) = (number, field) {
            let (name, value) = label_bytes(bytes)?;
            pairs.push((start_of(name), start_of(value)));
        }
    }
    Ok(show(&pairs))
}

impl Decoded {
    /// Names the series if it is the first of which something was refused since `before`.
    pub(super) fn name_refused(&mut self, before: [u64; 3], series: &[u8]) -> Result<(), WireError> {
        let now = self.refused();
        let Named { too_new, too_old, bad_histograms, .. } = &mut self.named;
        let reasons = [too_new, too_old, bad_histograms].into_iter().zip(before.into_iter().zip(now));
        for (named, _) in reasons.filter(|(named, (before, now))| named.is_none() && before != now) {
            *named = Some(shown(series)?);
        }
        Ok(())
    }

    /// Samples that were refused for what they are: too new, too old, bad histograms.
    pub(super) fn refused(&self) -> [u64; 3] {
        [self.too_new, self.too_old, self.bad_histograms]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_labels_are_cut() {
        assert_eq!(show(&[("a", "b"), ("c", "\"")]), r#"{a="b", c="\""}"#);
        assert_eq!(show::<&str>(&[]), "{}");
        let long = "é".repeat(1 << 20);
        for pairs in [&[("a", &*long)][..], &[(&*long, "b")], &[("a", "b"); 10_000]] {
            let text = show(pairs);
            assert!((500..520).contains(&text.len()) && text.ends_with('…'), "{} bytes", text.len());
        }
    }
}
