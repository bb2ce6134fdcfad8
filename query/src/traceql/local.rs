//! Runs a fragment over the shards of one node.
mod chunks;
mod frames;
mod keep;
mod lookup;
mod search;
mod series;
mod tags;
mod values;
mod visit;

use std::sync::Arc;

use trine_store::rows::RowsView;
use trine_store::shard::ShardView;

use crate::error::{Error, Result};
use crate::fragment::{Fragment, FragmentLimits, Sink};
use crate::traceql::eval::pipeline::searched;
use crate::traceql::fragment::{Ask, Bounds, LargeOptions, Request};
use crate::traceql::legacy::TagMatch;
use crate::traceql::parser::parse;
use crate::traceql::source::Range;

use frames::Frames;

/// Answers a TraceQL fragment; see [`crate::run_fragment`].
pub(crate) fn run(
    fragment: &Fragment,
    tenant: &str,
    shards: &[Arc<ShardView>],
    limits: &FragmentLimits,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let shards = Shards { tenant, views: shards };
    let mut frames = Frames::new(limits, LargeOptions::read(&fragment.payload)?, sink);
    match Request::read(&fragment.payload)? {
        Ask::Trace(id) => {
            let id = id.try_into().map_err(|_| Error::Corrupt {
                what: "TraceQL message",
                reason: "trace id of the wrong length".to_owned(),
            })?;
            lookup::trace(id, shards, &mut frames)?;
        }
        Ask::Search(ask) => {
            search::search(searched(&parse(&ask.query)?.bound(&limits.sets)?)?, None, ask.bounds, shards, &mut frames)?
        }
        Ask::TagSearch(ask) => {
            let tags = TagMatch {
                tags: ask.tags.into_iter().map(|pair| (pair.key, pair.value)).collect(),
                min_duration_ns: ask.min_duration_ns,
                max_duration_ns: ask.max_duration_ns,
            };
            search::search(&tags.candidates(), Some(tags), ask.bounds, shards, &mut frames)?;
        }
        Ask::Keep(ask) => return keep::run(&ask, shards, limits, sink),
        Ask::Series(ask) => series::series(&ask, shards, &mut frames)?,
        Ask::Values(ask) => values::values(&ask, shards, &mut frames)?,
        Ask::Tags(ask) => tags::names(&ask, shards, &mut frames)?,
        Ask::TagValues(ask) => tags::values(&ask, shards, &mut frames)?,
    }
    frames.flush()
}

/// The data that a fragment may read: one tenant's, in the shards of this node.
#[derive(Clone, Copy)]
struct Shards<'a> {
    tenant: &'a str,
    views: &'a [Arc<ShardView>],
}

impl<'a> Shards<'a> {
    fn traces(self) -> impl Iterator<Item = &'a RowsView> {
        self.views.iter().map(|shard| &shard.traces)
    }
}

impl Bounds {
    fn range(self) -> Range {
        Range { start_ns: self.start_ns, end_ns: self.end_ns }
    }

    /// The limit as a count, none as the largest.
    fn limit(self) -> usize {
        if self.limit == 0 { usize::MAX } else { usize::try_from(self.limit).unwrap_or(usize::MAX) }
    }
}
