//! Divides a day into requests that the server answers.
//!
//! A request has two hours of some metrics. After a refusal it has fewer metrics, then a part of one metric's series, and at last
//! less time of one series. A failure that remains is no matter of size, and becomes a gap.
use serde::{Deserialize, Serialize};
use trine_store::index::{MatchOp, Matcher};

use super::api::{Api, Dialect, NAME};
use super::piece::Piece;
use crate::client::Failure;
use crate::transfer::Range;
use crate::transfer::remote_read::{is_plain, selector};

/// Chunks and blocks of Prometheus end at multiples of this time.
pub(super) const WINDOW_MS: i64 = 2 * 3_600_000;
/// Values of a label in the first request of a part. A label with so many divides a metric well enough.
const VALUES_FIRST: usize = 16;
const VALUES_MAX: usize = 256;
/// Max size of a pattern with all values of a label.
const PATTERN_BYTES_MAX: usize = 128 << 10;
/// Gaps without samples between them from which a gap takes the rest of its metric, and the rest of its window.
const GAPS_OF_METRIC: u32 = 3;
const GAPS_OF_WINDOW: u32 = 8;

/// The work that is left of a day.
#[derive(Serialize, Deserialize)]
pub(super) struct Walk {
    /// The next part is the last one. It lies behind the part that it was taken from.
    parts: Vec<Part>,
    gaps_in_a_row: u32,
}

pub(super) enum Step {
    Piece(Piece),
    /// A range that lacks samples, and the reason.
    Gap(Range, String),
}

/// The series that have the `fixed` labels, in the order of the values of `label`.
#[derive(Clone, Serialize, Deserialize)]
struct Part {
    range: Range,
    /// The name of the metric comes first. A window has none.
    fixed: Vec<(String, String)>,
    /// `None` if no label is left.
    label: Option<String>,
    /// The last value that is done. It keeps its meaning if the next run finds other values.
    after: Option<String>,
    /// Number of values in the next request.
    take: usize,
    #[serde(skip)]
    values: Option<Vec<String>>,
}

/// The part of a range in each window, oldest first.
pub(super) fn windows(range: Range) -> impl DoubleEndedIterator<Item = Range> {
    let numbers = range.start_ms.div_euclid(WINDOW_MS)..=range.end_ms.div_euclid(WINDOW_MS);
    numbers.filter_map(move |n| range.overlap(Range { start_ms: n * WINDOW_MS, end_ms: (n + 1) * WINDOW_MS - 1 }))
}

impl Walk {
    pub(super) fn new(day: Range) -> Self {
        let parts = windows(day).rev().map(|range| Part::new(range, Vec::new(), Some(NAME.into())));
        Self { parts: parts.collect(), gaps_in_a_row: 0 }
    }

    /// The progress as a time within the current window.
    pub(super) fn reached_ms(&self) -> i64 {
        let Some(window) = self.parts.iter().rfind(|part| part.fixed.is_empty()) else { return i64::MAX };
        let all = window.values.as_ref().map_or(0, Vec::len) as i64;
        let Range { start_ms, end_ms } = window.range;
        start_ms + (end_ms - start_ms) * (all - window.left().len() as i64) / all.max(1)
    }

    /// Reads the next samples of the series that match `base`. Returns `None` at the end. A failure ends the walk.
    pub(super) async fn next(&mut self, api: &Api, base: &[Matcher]) -> Result<Option<Step>, Failure> {
        while let Some(mut part) = self.parts.pop() {
            let api = &api.hasty(part.range.halves().is_some());
            let read = match part.label.clone() {
                None => api.read(&part.matchers(base), part.range).await.map(Some),
                Some(label) => match part.list(api, base, &label).await {
                    Ok(()) if part.left().is_empty() => part.read_unlisted(api, base, &label).await,
                    Ok(()) => match self.read_values(api, base, part, label).await? {
                        Some(piece) => return Ok(Some(self.found(piece))),
                        None => continue,
                    },
                    Err(failure) => Err(failure),
                },
            };
            match (read, part.range.halves()) {
                (Ok(Some(piece)), _) => return Ok(Some(self.found(piece))),
                (Ok(None), _) => {}
                (Err(failure), _) if !failure.wants_less() => return Err(failure),
                (Err(_), Some([early, late])) => {
                    self.parts.extend([late, early].map(|range| Part { range, values: None, ..part.clone() }));
                }
                (Err(failure), None) => return Ok(Some(self.give_up(part, &failure))),
            }
        }
        Ok(None)
    }

    /// Reads the next values of a part, and puts its rest back. Returns `None` if a smaller request must follow.
    async fn read_values(
        &mut self,
        api: &Api,
        base: &[Matcher],
        mut part: Part,
        label: String,
    ) -> Result<Option<Piece>, Failure> {
        let count = part.take.clamp(1, part.left().len());
        let values = &part.left()[..count];
        let last = values[count - 1].clone();
        let mut matchers = part.matchers(base);
        matchers.push(Matcher::any_of(&label, values.iter().map(String::as_str)));
        match api.read(&matchers, part.range).await {
            Ok(piece) => {
                let fitting = count * api.piece_bytes() / piece.bytes().max(1);
                let take = fitting.clamp(1, VALUES_MAX.min(count + count.div_ceil(2)));
                self.parts.push(Part { after: Some(last), take, ..part });
                return Ok(Some(piece));
            }
            Err(failure) if !failure.wants_less() => return Err(failure),
            Err(_) if count > 1 => self.parts.push(Part { take: count / 2, ..part }),
            Err(_) => {
                part.after = Some(last.clone());
                let mut inner = Part::new(part.range, [&part.fixed[..], &[(label, last)]].concat(), None);
                inner.label = inner.dividing_label(api, base).await?;
                self.parts.extend([part, inner]);
            }
        }
        Ok(None)
    }

    fn found(&mut self, piece: Piece) -> Step {
        if piece.bytes() > 0 {
            self.gaps_in_a_row = 0;
        }
        Step::Piece(piece)
    }

    /// Drops the rest of the part's window for its series. Gaps in a row drop more, or a broken block would cost requests for
    /// each series in it.
    fn give_up(&mut self, mut part: Part, failure: &Failure) -> Step {
        self.gaps_in_a_row += 1;
        match self.gaps_in_a_row {
            GAPS_OF_WINDOW.. => part.fixed.clear(),
            GAPS_OF_METRIC.. => part.fixed.truncate(1),
            _ => {}
        }
        let window = |part: &Part| part.range.start_ms.div_euclid(WINDOW_MS);
        let mut range = part.range;
        while let Some(other) =
            self.parts.pop_if(|other| other.fixed.starts_with(&part.fixed) && window(other) == window(&part))
        {
            range = Range {
                start_ms: range.start_ms.min(other.range.start_ms),
                end_ms: range.end_ms.max(other.range.end_ms),
            };
        }
        let matchers = part.matchers(&[]);
        let series =
            if matchers.is_empty() { String::new() } else { format!(" (first for {:.300})", selector(&matchers)) };
        Step::Gap(range, format!("{failure}{series}"))
    }
}

impl Part {
    fn new(range: Range, fixed: Vec<(String, String)>, label: Option<String>) -> Self {
        Self { range, fixed, label, after: None, take: VALUES_FIRST, values: None }
    }

    fn matchers(&self, base: &[Matcher]) -> Vec<Matcher> {
        let fixed = self.fixed.iter().map(|(name, value)| Matcher::equal(name, value));
        base.iter().cloned().chain(fixed).collect()
    }

    /// The values that are not done.
    fn left(&self) -> &[String] {
        let values = self.values.as_deref().unwrap_or_default();
        &values[values.partition_point(|value| Some(value) <= self.after.as_ref())..]
    }

    async fn list(&mut self, api: &Api, base: &[Matcher], label: &str) -> Result<(), Failure> {
        if self.values.is_none() {
            let listed = api.values(label, &self.matchers(base), self.range).await?;
            // The empty value stands for the series without the label.
            self.values = Some((label != NAME).then(String::new).into_iter().chain(listed).collect());
        }
        Ok(())
    }

    /// Reads the series whose value is not listed, because a server may cut a list in silence.
    async fn read_unlisted(&self, api: &Api, base: &[Matcher], label: &str) -> Result<Option<Piece>, Failure> {
        let values = self.values.iter().flatten().map(String::as_str);
        if api.remote.is_cluster() || values.clone().map(str::len).sum::<usize>() > PATTERN_BYTES_MAX {
            return Ok(None);
        }
        let mut others = Matcher::any_of(label, values.chain([""]));
        others.op = MatchOp::NotRegex;
        match api.read(&[self.matchers(base), vec![others]].concat(), self.range).await {
            // Some hundred names exceed its `-search.maxQueryLen`. Its count would show a cut list.
            Err(failure) if api.dialect == Dialect::VictoriaMetrics && failure.is_about_query() => Ok(None),
            read => read.map(Some),
        }
    }

    /// Finds a label that is not fixed and has many values.
    async fn dividing_label(&self, api: &Api, base: &[Matcher]) -> Result<Option<String>, Failure> {
        let or_empty = |failure: Failure| if failure.wants_less() { Ok(Vec::new()) } else { Err(failure) };
        let matchers = self.matchers(base);
        let mut best = (0, None);
        for label in api.labels(&matchers, self.range).await.or_else(or_empty)? {
            if best.0 < VALUES_FIRST && is_plain(&label) && self.fixed.iter().all(|(name, _)| *name != label) {
                let count = api.values(&label, &matchers, self.range).await.or_else(or_empty)?.len();
                if count > best.0 {
                    best = (count, Some(label));
                }
            }
        }
        Ok(best.1)
    }
}
