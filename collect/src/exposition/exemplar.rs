//! Exemplars within the limits of OpenMetrics.
use super::Exemplar;

/// Most characters in the names and values of an exemplar. Prometheus drops a larger one and keeps the sample.
const CHARS_MAX: usize = 128;
/// Most exemplars of one native histogram. Clients keep about ten.
const EXEMPLARS_MAX: usize = 1024;

/// The labels of an exemplar while they are read.
#[derive(Default)]
pub(super) struct ExemplarLabels {
    labels: Vec<(String, String)>,
    chars_count: usize,
    is_refused: bool,
}

impl ExemplarLabels {
    pub(super) fn push(&mut self, name: &[u8], value: &[u8]) {
        let (Ok(name), Ok(value)) = (str::from_utf8(name), str::from_utf8(value)) else {
            self.is_refused = true;
            return;
        };
        if !value.is_empty() {
            self.chars_count += name.chars().count() + value.chars().count();
            self.is_refused |= self.chars_count > CHARS_MAX || name.is_empty();
            if !self.is_refused {
                self.labels.push((name.to_owned(), value.to_owned()));
            }
        }
    }

    /// The exemplar, unless its labels are too long or invalid. The first of several values of a name counts.
    pub(super) fn finish(mut self, value: f64, time_ms: Option<i64>) -> Option<Exemplar> {
        self.labels.sort_by(|a, b| a.0.cmp(&b.0));
        self.labels.dedup_by(|a, b| a.0 == b.0);
        (!self.is_refused).then_some(Exemplar { labels: self.labels, value, time_ms })
    }
}

/// The exemplars of a native histogram. Each needs a time, because nothing else tells it from those of the last scrape.
#[derive(Default)]
pub(super) struct TimedExemplars(Vec<Exemplar>);

impl TimedExemplars {
    pub(super) fn push(&mut self, exemplar: Option<Exemplar>) {
        if self.0.len() < EXEMPLARS_MAX {
            self.0.extend(exemplar.filter(|exemplar| exemplar.time_ms.is_some()));
        }
    }

    /// The exemplars, the oldest first.
    pub(super) fn sorted(mut self) -> Vec<Exemplar> {
        self.0.sort_by(|a, b| a.time_ms.cmp(&b.time_ms).then(a.value.total_cmp(&b.value)));
        self.0
    }
}
