//! The samples of a running Prometheus, Mimir, Cortex, Thanos or VictoriaMetrics.
//!
//! A [`walk`] divides a day into requests whose answers fit into memory and into the server's limits. Each answer is read
//! whole before it is delivered, so a slow cluster never holds a query of the old system open.
mod api;
mod count;
mod downsampled;
mod external;
mod piece;
mod walk;

use serde::{Deserialize, Serialize};
use trine_protocol::text::columns::printable;
use trine_query::promql::parse_selector;
use trine_store::index::Matcher;

use self::api::{Api, Dialect};
use self::external::Selection;
use self::walk::{Step, Walk};
use super::chunk::Count;
use super::live::{Feed, Source, Task};
use super::tally::Signal;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::moment::now_ms;
use crate::transfer::{Range, day_of};

/// Time that a sample may take from its scrape into the old system.
const ARRIVAL_MS: i64 = 60_000;
const NO_HISTOGRAMS: &str = "native histograms cannot be read without remote read; import the server's bucket";

pub(super) struct Prometheus {
    api: Api,
    /// The matchers of each `--match`.
    sets: Vec<Vec<Matcher>>,
    selections: Vec<Selection>,
    start_ms: i64,
    /// Later samples may reach the old system after their time was read.
    settled_ms: i64,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// Numbers of the selections that are complete, and of all of them.
    done: usize,
    all: usize,
    walk: Option<Walk>,
}

impl Source for Prometheus {
    const SIGNAL: Signal = Signal::Metrics;
    const NAME: &'static str = "Prometheus";
    type Cursor = Cursor;

    async fn open(task: Task) -> Result<Self, Error> {
        let sets = sets(&task.selectors, parse_selector)?;
        let api = Api::probe(task.old.clone(), task.range.end_ms).await?;
        let selections = external::selections(&api, &task, &sets).await?;
        Ok(Self { api, sets, selections, start_ms: task.range.start_ms, settled_ms: now_ms() - ARRIVAL_MS })
    }

    async fn read(&mut self, day: Range, from: Cursor, feed: &Feed) -> Result<(), Error> {
        let all = self.selections.len();
        let mut cursor = if from.all == all { from } else { Cursor { all, ..Cursor::default() } };
        while let Some(Selection { matchers, added }) = self.selections.get(cursor.done) {
            match cursor.walk.get_or_insert_with(|| Walk::new(day)).next(&self.api, matchers).await? {
                Some(Step::Piece(piece)) => {
                    if piece.lacks_histograms {
                        feed.gap(piece.range, NO_HISTOGRAMS).await?;
                    }
                    let added = added.clone();
                    feed.deliver(piece.bytes(), move |intake| piece.deliver(&added, intake)).await?;
                }
                Some(Step::Gap(range, reason)) => feed.gap(range, reason).await?,
                None => cursor = Cursor { done: cursor.done + 1, all, walk: None },
            }
            let share = cursor.walk.as_ref().map_or(0.0, |walk| day.share_before(walk.reached_ms()));
            feed.reached(&cursor, (cursor.done as f64 + share) / all as f64).await?;
        }
        if self.api.dialect == Dialect::Queries {
            for (range, reason) in downsampled::gaps(&self.api, &self.sets, day).await? {
                feed.gap(range, reason).await?;
            }
        }
        Ok(())
    }

    /// Asks the old system's query engine, because a stream that is cut between two frames looks complete.
    async fn count(&mut self, day: Range, read: u64, trine: &Remote) -> Result<[u64; 2], Error> {
        let (old, new) = self.count_both(day.overlap(Range { end_ms: self.settled_ms, ..day }), trine).await?;
        // `read` says nothing about a day whose start has expired.
        let is_whole = day.start_ms == day_of(day.start_ms).max(self.start_ms);
        // Other series of the tenant would hide this loss.
        if is_whole && read < old && new.all >= old + new.stale {
            return Err(Error::Import(format!(
                "the old system has {old} samples, but has returned only {read}; import {} again",
                day.flags()
            )));
        }
        let recent = day.overlap(Range { start_ms: self.settled_ms + 1, ..day });
        let (recent_old, recent) = self.count_both(recent, trine).await?;
        // Queries count no stale markers. The cluster's are added, so that they cannot make up for lost samples.
        let expected = old + new.stale + recent.all.min(recent_old + recent.stale);
        Ok([read.max(expected), new.all + recent.all])
    }
}

impl Prometheus {
    async fn count_both(&self, range: Option<Range>, trine: &Remote) -> Result<(u64, Count), Error> {
        let Some(range) = range else { return Ok((0, Count::default())) };
        let trine = Api::with_chunks(trine.clone());
        tokio::try_join!(count::by_queries(&self.api, &self.sets, range), count::by_reading(&trine, &self.sets, range))
    }
}

/// The matchers of each selector. Without selectors there is one empty set, which everything matches.
pub(super) fn sets(
    selectors: &[String],
    parse: fn(&str) -> Result<Vec<Matcher>, trine_query::Error>,
) -> Result<Vec<Vec<Matcher>>, Error> {
    let parse =
        |text: &String| parse(text).map_err(|error| Error::Usage(printable(&format!("--match {text}: {error}"))));
    if selectors.is_empty() { Ok(vec![Vec::new()]) } else { selectors.iter().map(parse).collect() }
}

/// Counts all samples that the cluster's tenant has in a day.
pub(super) async fn count_stored(trine: &Remote, day: Range) -> Result<u64, Error> {
    Ok(count::by_reading(&Api::with_chunks(trine.clone()), &[Vec::new()], day).await?.all)
}
