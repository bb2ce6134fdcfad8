//! A range as windows of whole seconds. A window is halved while its page is full or fails, and grows again where traces are few.
use std::time::Duration;

use super::listing::Listed;
use super::ms_of;
use super::search::{Flaw, Page, Search, Seconds};
use crate::client::Failure;
use crate::error::Error;
use crate::moment::now_ms;
use crate::out;
use crate::transfer::Range;

const LENGTH_S_MAX: i64 = 86_400;
/// Longest window that is given up without halving. A damaged block fails the searches of a whole hour.
const GIVEN_UP_S_MAX: i64 = 64;
/// Age from which Tempo finds a trace. Its searches leave out the last 30 s without saying so.
const SEARCHABLE_MS: i64 = 35_000;

#[derive(Clone, Copy)]
pub(crate) enum Order {
    OldestFirst,
    NewestFirst,
}

pub(crate) struct Window {
    pub(crate) range: Range,
    /// The traces that overlap the range, each once, by start and id. Some start before it.
    pub(crate) traces: Vec<Listed>,
    /// The reason why traces may be missing.
    pub(crate) flaw: Option<Failure>,
}

pub(crate) struct Windows {
    left: Seconds,
    order: Order,
    length_s: i64,
    /// Length at which a window that fails is given up. It grows while one window fails after the other.
    given_up_s: i64,
}

impl Windows {
    /// The windows of `range`. In a Tempo they end now at the latest.
    pub(crate) fn new(search: &Search, range: Range, order: Order) -> Self {
        let end_ms = if search.is_trine { range.end_ms } else { range.end_ms.min(now_ms()) };
        Self { left: Seconds::around(Range { end_ms, ..range }), order, length_s: LENGTH_S_MAX, given_up_s: 1 }
    }

    /// Makes the next window one second long.
    pub(crate) fn narrow(&mut self) {
        self.length_s = 1;
    }

    pub(crate) async fn next(&mut self, search: &mut Search) -> Result<Option<Window>, Error> {
        while self.left.first <= self.left.last {
            let length_s = self.length_s.min(self.left.last - self.left.first + 1);
            let (seconds, left) = self.split(length_s);
            let range = Range { start_ms: seconds.first * 1000, end_ms: seconds.last * 1000 + 999 };
            if !search.is_trine {
                wait_until_searchable(range).await?;
            }
            let page = search.list(seconds).await?;
            // A busy server is no reason to give a window up. The search of one second waits for it.
            let has_failed =
                matches!(&page.flaw, Some(Flaw::Failed(failure)) if !matches!(failure, Failure::Busy { .. }));
            if page.flaw.is_some() && length_s > if has_failed { self.given_up_s } else { 1 } {
                self.length_s = length_s / 2;
                continue;
            }
            self.left = left;
            self.given_up_s = if has_failed { GIVEN_UP_S_MAX.min(2 * self.given_up_s) } else { 1 };
            // Traces that began earlier are as many in a longer window.
            let starting = page.traces.iter().filter(|listed| ms_of(listed.start_ns) >= range.start_ms).count();
            self.length_s = match page.traces.len() {
                _ if has_failed => self.given_up_s,
                count if count + 2 * starting < search.limit => LENGTH_S_MAX.min(2 * length_s),
                _ => length_s,
            };
            return Ok(Some(Window::new(range, page, search)));
        }
        Ok(None)
    }

    /// The next window of a length, and the rest.
    fn split(&self, length_s: i64) -> (Seconds, Seconds) {
        let Seconds { first, last } = self.left;
        match self.order {
            Order::OldestFirst => {
                (Seconds { first, last: first + length_s - 1 }, Seconds { first: first + length_s, last })
            }
            Order::NewestFirst => {
                (Seconds { first: last - length_s + 1, last }, Seconds { first, last: last - length_s })
            }
        }
    }
}

impl Window {
    fn new(range: Range, Page { mut traces, flaw }: Page, search: &Search) -> Self {
        traces.retain(|listed| ms_of(listed.start_ns) <= range.end_ms);
        traces.sort_unstable_by(|a, b| (&a.id, a.start_ns).cmp(&(&b.id, b.start_ns)));
        traces.dedup_by(|a, b| a.id == b.id);
        traces.sort_by_key(|listed| listed.start_ns);
        let flaw = flaw.map(|flaw| match flaw {
            Flaw::Failed(failure) => failure,
            Flaw::Full => search.remote.incomplete(
                "the page of one second stays full; raise the server's max limit of a search, which is \
                 query_frontend.search.max_result_limit in Tempo, or select fewer traces with --match",
            ),
        });
        Self { range, traces, flaw }
    }
}

async fn wait_until_searchable(range: Range) -> Result<(), Error> {
    if let Ok(wait_ms @ 1..) = u64::try_from(range.end_ms + SEARCHABLE_MS - now_ms()) {
        out::note(format_args!("waiting {} s, until Tempo's searches find the newest traces", wait_ms.div_ceil(1000)))?;
        tokio::time::sleep(Duration::from_millis(wait_ms)).await;
    }
    Ok(())
}
