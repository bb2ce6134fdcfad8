//! Lets the search of a deletion see lines and traces that are only hidden, because these may come back (ADR 0064).
//!
//! The field that carries this in a fragment is in `docs/formats/cutoffs.md`.
use std::sync::Arc;

use futures::stream::BoxStream;
use prost::Message;
use trine_store::index::Matcher;
use trine_store::limits::{HiddenLines, LineTombstones};
use trine_store::shard::ShardView;

use crate::error::{Error, Result};
use crate::fragment::{Fragment, Language};
use crate::scatter::{Item, QueryContext, Scatter};

/// Shows the data that open deletions and `logs.retention_stream` hide.
#[derive(Clone, PartialEq, Message)]
pub struct Reveal {
    /// Ids of the deletions that go on hiding.
    #[prost(fixed64, repeated, tag = "1")]
    pub obeyed: Vec<u64>,
    /// Whether to show the expired spans that are still stored, too.
    #[prost(bool, tag = "2")]
    pub expired_spans: bool,
}

#[derive(Message)]
struct Carried {
    #[prost(message, optional, tag = "102")]
    reveal: Option<Reveal>,
}

impl Reveal {
    /// Returns a scatter that sees the hidden data. Its queries must use no cache, and clients may get only counts and ids.
    pub fn scatter(self, behind: Arc<dyn Scatter>) -> Arc<dyn Scatter> {
        Arc::new(Revealing { behind, field: Carried { reveal: Some(self) }.encode_to_vec() })
    }

    fn obeyed_among(&self, all: &LineTombstones) -> LineTombstones {
        let mut obeyed = LineTombstones::default();
        for tombstone in all.iter().filter(|one| self.obeyed.contains(&one.delete.id)) {
            obeyed.put(tombstone.clone());
        }
        obeyed
    }

    fn apply(&self, view: &ShardView) -> Arc<ShardView> {
        let mut view = view.clone();
        let tombstones = self.obeyed_among(&view.logs.hidden.tombstones);
        view.logs.hidden = HiddenLines { tombstones, ..HiddenLines::default() };
        let tombstones = self.obeyed_among(&view.traces.hidden.tombstones);
        view.traces.hide_traces(&tombstones);
        if self.expired_spans {
            view.traces.cutoffs = Arc::default();
        }
        Arc::new(view)
    }
}

/// Returns the views with their hidden data, if the fragment asks for that.
pub(crate) fn views(fragment: &Fragment, shards: &[Arc<ShardView>]) -> Result<Option<Vec<Arc<ShardView>>>> {
    if fragment.language == Language::PromQl {
        return Ok(None);
    }
    let Carried { reveal } = Carried::decode(&fragment.payload[..])
        .map_err(|error| Error::Corrupt { what: "fragment", reason: error.to_string() })?;
    Ok(reveal.map(|reveal| shards.iter().map(|view| reveal.apply(view)).collect()))
}

struct Revealing {
    behind: Arc<dyn Scatter>,
    field: Vec<u8>,
}

impl Revealing {
    fn mark(&self, fragment: Fragment) -> Fragment {
        Fragment { payload: [&fragment.payload[..], &self.field[..]].concat().into(), ..fragment }
    }
}

impl Scatter for Revealing {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.behind.scatter(ctx, self.mark(fragment))
    }

    fn scatter_trace(&self, ctx: &QueryContext, id: &[u8; 16], fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.behind.scatter_trace(ctx, id, self.mark(fragment))
    }

    fn splits_series(&self, matchers: &[Matcher]) -> bool {
        self.behind.splits_series(matchers)
    }

    fn has_filters(&self) -> bool {
        self.behind.has_filters()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_keeps_its_bytes() {
        for (reveal, fixture) in [
            (Reveal::default(), &b"\xb2\x06\0"[..]),
            (Reveal { obeyed: vec![7], expired_spans: true }, &b"\xb2\x06\x0c\x0a\x08\x07\0\0\0\0\0\0\0\x10\x01"[..]),
        ] {
            assert_eq!(Carried::decode(fixture).unwrap().reveal.as_ref(), Some(&reveal));
            assert_eq!(Carried { reveal: Some(reveal) }.encode_to_vec(), fixture);
        }
    }
}
