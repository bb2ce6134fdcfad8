//! Start times from the lines `_created` of OpenMetrics.
//!
//! Such a line follows the samples that it describes. One look ahead collects all of them up to the next metadata, so
//! no line is read more than twice.
use memchr::memmem::Finder;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::exposition::lexer::{Dialect, Lexer};
use crate::exposition::{MetricType, line};

const SUFFIX: &[u8] = b"_created";

/// Digest of labels in any order. It tells the label sets of one family apart.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LabelsKey(u64);

impl LabelsKey {
    pub(super) fn add(&mut self, name: &[u8], value: &[u8]) {
        self.0 = self.0.wrapping_add(xxh3_64_with_seed(value, xxh3_64(name)));
    }
}

/// The start times of the current family.
pub(super) struct Created {
    /// `None` if the page has no start times at all.
    finder: Option<Finder<'static>>,
    is_current: bool,
    /// Unix ms, sorted by key.
    times: Vec<(LabelsKey, i64)>,
}

impl Created {
    pub(super) fn new(dialect: Dialect, page: &[u8]) -> Self {
        let finder = (dialect == Dialect::OpenMetrics).then(|| Finder::new(SUFFIX));
        Self { finder: finder.filter(|finder| finder.find(page).is_some()), is_current: true, times: Vec::new() }
    }

    /// Drops the times, because a line of metadata has ended their samples.
    #[inline]
    pub(super) fn forget(&mut self) {
        self.times.clear();
        self.is_current = false;
    }

    #[inline]
    pub(super) fn has_times(&self) -> bool {
        !self.times.is_empty()
    }

    /// Collects the times from the first lines of `rest`, once after each [`Self::forget`].
    #[inline]
    pub(super) fn look_ahead(&mut self, family: &[u8], metric_type: MetricType, rest: &[u8]) {
        if !std::mem::replace(&mut self.is_current, true)
            && matches!(metric_type, MetricType::Counter | MetricType::Histogram | MetricType::Summary)
        {
            self.collect(family, rest);
        }
    }

    /// The start of the series `name`, whose labels without `le` or `quantile` have `key`.
    #[inline]
    pub(super) fn start_ms(&self, family: &[u8], name: &[u8], key: LabelsKey) -> Option<i64> {
        let position = self.times.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        let suffix = name.strip_prefix(family)?;
        matches!(suffix, b"" | b"_total" | b"_bucket" | b"_sum" | b"_count").then_some(self.times[position].1)
    }

    fn collect(&mut self, family: &[u8], mut rest: &[u8]) {
        let Some(finder) = &self.finder else { return };
        while let Some(end) = memchr::memchr(b'\n', rest).filter(|_| rest[0] != b'#') {
            let (text, after) = rest.split_at(end + 1);
            if finder.find(text).is_some() {
                self.times.extend(read_time(family, text));
            }
            rest = after;
        }
        self.times.sort_unstable();
    }
}

/// The time in a line `_created` of `family`. The main pass reports the errors of a broken line.
fn read_time(family: &[u8], text: &[u8]) -> Option<(LabelsKey, i64)> {
    let mut lexer = Lexer::for_line(Dialect::OpenMetrics, text);
    let mut key = LabelsKey::default();
    let first = lexer.at_line_start();
    let head = line::head(&mut lexer, first, |name, value| key.add(name, value)).ok()?;
    let seconds = line::tail(&mut lexer, &head).ok()?.value;
    let start_ms = (seconds * 1000.0) as i64;
    (head.name.strip_suffix(SUFFIX) == Some(family) && seconds.is_finite() && start_ms != 0).then_some((key, start_ms))
}
