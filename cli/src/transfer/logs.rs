//! All lines of a log query, page by page and oldest first, from a Loki or from the cluster.
//!
//! A request that the server refuses is halved. A short page proves nothing, because a server may have cut it. Only an empty
//! page ends a range.
mod crowd;
pub(crate) mod page;
pub(crate) mod streams;

use std::time::Instant;

use serde::{Deserialize, Serialize};

use self::crowd::Keys;
use self::page::Page;
use super::Range;
use crate::client::Failure;
use crate::client::remote::{Remote, SLOW};

pub(crate) const NS_PER_MS: i64 = 1_000_000;
/// Max lines of a page, and the number below which a refusal must have another reason than the size of the page.
pub(crate) const PAGE_LINES_MAX: usize = 5000;
const PAGE_LINES_MIN: usize = 4;
/// Bytes of text that a page should have. By default Loki loses an answer above 4 MiB, and the query times out after a minute.
const PAGE_BYTES: usize = 2 << 20;
/// Lines of a page before their size is known, and after a timeout.
const FIRST_PAGE_LINES: usize = 320;
const SMALL_PAGE_LINES: usize = 15;
/// The range below which a refusal must have another reason than its length.
const WINDOW_NS_MIN: i64 = 1000 * NS_PER_MS;
/// Longest range that is given up at once. Gaps in a row double up to it.
const GAP_NS_MAX: i64 = 60 * WINDOW_NS_MIN;

/// The first time of a range and the first time behind it.
pub(crate) fn bounds_ns(range: Range) -> (i64, i64) {
    let in_ns = |ms: i64| ms.max(0).saturating_mul(NS_PER_MS);
    (in_ns(range.start_ms), in_ns(range.end_ms.saturating_add(1)))
}

pub(crate) enum Step {
    /// Lines that no other step has. There may be none.
    Lines(Page),
    /// A range with lines that cannot be read.
    Gap(Range, Failure),
}

/// A place in the lines of a range, and the size of the next request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Pager {
    /// All lines before this time are returned.
    next_ns: i64,
    end_ns: i64,
    lines: usize,
    lines_max: usize,
    /// Lines to read before the pages may grow again.
    lines_to_wait: usize,
    window_ns: i64,
    window_ns_max: i64,
    /// Length of the gap that ends at `next_ns`.
    gap_ns: i64,
    /// The lines of `next_ns` that are left, if that time has more than a page.
    #[serde(skip)]
    crowd: Vec<Keys>,
}

impl Pager {
    pub(crate) fn new((next_ns, end_ns): (i64, i64), lines_max: usize, window_ns_max: i64) -> Self {
        let (lines, window_ns) = (lines_max, window_ns_max);
        Self {
            next_ns,
            end_ns,
            lines,
            lines_max,
            lines_to_wait: 0,
            window_ns,
            window_ns_max,
            gap_ns: 0,
            crowd: Vec::new(),
        }
    }

    /// The same pager, whose pages grow from a small first one.
    pub(crate) fn starting_small(self) -> Self {
        Self { lines: self.lines.min(FIRST_PAGE_LINES), ..self }
    }

    /// A time before which all lines are returned.
    pub(crate) fn next_ns(&self) -> i64 {
        self.next_ns
    }

    /// Whether no line of [`Self::next_ns`] is returned yet, so that work can continue from there.
    pub(crate) fn is_between_times(&self) -> bool {
        self.crowd.is_empty()
    }

    /// Leaves out the lines before a time.
    pub(crate) fn skip_to(&mut self, time_ns: i64) {
        debug_assert!(self.is_between_times());
        self.next_ns = self.next_ns.max(time_ns);
    }

    /// Returns `None` at the end. Fails if asking for less cannot help.
    pub(crate) async fn next(&mut self, server: &Remote, query: &str) -> Result<Option<Step>, Failure> {
        while self.next_ns < self.end_ns {
            let step = match self.crowd.pop() {
                Some(keys) => self.read_crowd(server, query, keys).await?,
                None => self.read_window(server, query).await?,
            };
            if step.is_some() {
                return Ok(step);
            }
        }
        Ok(None)
    }

    /// Returns `None` if another request is needed.
    async fn read_window(&mut self, server: &Remote, query: &str) -> Result<Option<Step>, Failure> {
        let to_ns = self.next_ns.saturating_add(self.window_ns).min(self.end_ns);
        let mut page = match self.read(server, query, to_ns).await {
            Ok(page) => page,
            Err(failure) if !failure.wants_less() => return Err(failure),
            Err(failure) if self.ask_for_less(&failure, to_ns - self.next_ns) => return Ok(None),
            Err(failure) => {
                let from_ns = self.next_ns;
                self.gap_ns = (self.gap_ns * 2).clamp(WINDOW_NS_MIN, GAP_NS_MAX);
                self.next_ns = from_ns.saturating_add(self.gap_ns).min(self.end_ns);
                return Ok(Some(gap(from_ns, self.next_ns, failure)));
            }
        };
        let is_full = page.len() >= self.lines;
        self.gap_ns = 0;
        self.fit_lines_to(&page);
        if !is_full {
            self.window_ns = self.window_ns.saturating_mul(2).min(self.window_ns_max);
        }
        page.retain(|_, entry| entry.time_ns >= self.next_ns);
        match page.times_ns().or(is_full.then_some((self.next_ns, self.next_ns))) {
            None => self.next_ns = to_ns,
            // The last time may have more lines, so the next page begins with all of them.
            Some((first_ns, last_ns)) if first_ns < last_ns => {
                page.retain(|_, entry| entry.time_ns < last_ns);
                self.next_ns = last_ns;
            }
            Some((time_ns, _)) if is_full => {
                self.next_ns = time_ns;
                self.crowd.push(Keys::default());
                return Ok(None);
            }
            Some((time_ns, _)) => self.next_ns = time_ns + 1,
        }
        Ok(Some(Step::Lines(page)))
    }

    /// Returns `None` if another request is needed.
    async fn read_crowd(&mut self, server: &Remote, query: &str, keys: Keys) -> Result<Option<Step>, Failure> {
        let (time_ns, end_ns) = (self.next_ns, self.next_ns + 1);
        let step = match self.read(server, &keys.query(query), end_ns).await {
            Ok(mut page) if page.len() < self.lines && keys.of(&page).is_some() => {
                self.fit_lines_to(&page);
                page.retain(|_, entry| entry.time_ns == time_ns);
                Step::Lines(page)
            }
            Ok(page) => match keys.halves(&page) {
                Some([first, second]) => {
                    self.fit_lines_to(&page);
                    self.crowd.extend([second, first]);
                    return Ok(None);
                }
                None => {
                    let cause = format!("{} or more lines of the time {time_ns} cannot be told apart", page.len());
                    gap(time_ns, end_ns, server.incomplete(cause + "; check the limit max_entries_limit_per_query"))
                }
            },
            Err(failure) if !failure.wants_less() => return Err(failure),
            Err(failure) if self.ask_for_less(&failure, 1) => {
                self.crowd.push(keys);
                return Ok(None);
            }
            Err(failure) => gap(time_ns, end_ns, failure),
        };
        if self.crowd.is_empty() {
            self.next_ns = end_ns;
        }
        Ok(Some(step))
    }

    /// Reads the next page, which may begin with lines of the nanosecond before [`Self::next_ns`].
    async fn read(&mut self, server: &Remote, query: &str, end_ns: i64) -> Result<Page, Failure> {
        // Loki overlooks a stored chunk that ends exactly at the start of a query. Chunks end on whole milliseconds.
        let starts_early = !server.is_cluster() && self.next_ns > 0 && self.next_ns % NS_PER_MS == 0;
        let server = &server.hasty(end_ns - self.next_ns > WINDOW_NS_MIN || self.lines > PAGE_LINES_MIN);
        let started = Instant::now();
        let page = Page::read(server, query, (self.next_ns - i64::from(starts_early), end_ns), self.lines).await;
        // Halving would take many more timeouts, so small pages pass all lines that this one may have had.
        if page.is_err() && started.elapsed() >= SLOW && self.lines > SMALL_PAGE_LINES {
            self.lines_to_wait = self.lines + self.lines / 4;
            self.lines = SMALL_PAGE_LINES;
        }
        page
    }

    /// Halves the range or the lines after a request for `asked_ns` has failed. Returns false if both are at their min.
    fn ask_for_less(&mut self, failure: &Failure, asked_ns: i64) -> bool {
        let text = failure.to_string();
        let is_over_limit = text.contains("max entries limit");
        let is_short = asked_ns <= WINDOW_NS_MIN;
        if self.lines > PAGE_LINES_MIN && (is_over_limit || is_short || text.contains("larger than max")) {
            self.lines = (self.lines / 2).max(PAGE_LINES_MIN);
            if is_over_limit {
                self.lines_max = self.lines;
            }
            return true;
        }
        if !is_short {
            self.window_ns = (asked_ns / 2).max(WINDOW_NS_MIN);
        }
        !is_short
    }

    /// Lets the pages grow until they have [`PAGE_BYTES`].
    fn fit_lines_to(&mut self, page: &Page) {
        let fitting = PAGE_BYTES * page.len() / page.text_bytes().max(1);
        self.lines_to_wait = self.lines_to_wait.saturating_sub(page.len());
        let grown = if self.lines_to_wait > 0 { self.lines } else { self.lines.max(page.len() * 2) };
        if page.len() > 0 {
            self.lines = fitting.max(PAGE_LINES_MIN).min(grown).min(self.lines_max);
        }
    }
}

fn gap(start_ns: i64, end_ns: i64, failure: Failure) -> Step {
    Step::Gap(Range { start_ms: start_ns / NS_PER_MS, end_ms: (end_ns - 1) / NS_PER_MS }, failure)
}
