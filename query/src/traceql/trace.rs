//! A whole trace, put together from its spans: each once, in order, with parents and nested-set numbers.
use std::collections::BTreeMap;

use trine_store::model::events::{Event, Link, decode_events, decode_links};
use trine_store::model::{Value, intrinsic};
use trine_store::rows::{Parent, SpanKey, Tree, link_parents};

use crate::error::{Error, Result};
use crate::traceql::model::{ROOT_MISSING, ServiceStats, SpanRow};

/// An end may lie this far in the future, because the sender's clock may be ahead.
const AHEAD_NS_MAX: i64 = 3_600_000_000_000;

/// Which encoded parts of spans an evaluation looks into.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    pub(crate) events: bool,
    pub(crate) links: bool,
}

/// One span with its decoded events and links.
#[derive(Debug)]
pub(crate) struct Span {
    pub(crate) row: SpanRow,
    pub(crate) events: Vec<Event>,
    pub(crate) links: Vec<Link>,
}

/// A trace with at least one span.
#[derive(Debug)]
pub(crate) struct Trace {
    pub(crate) id: [u8; 16],
    /// By start, then span id, then kind.
    pub(crate) spans: Vec<Span>,
    /// The place of each span.
    pub(crate) tree: Tree,
    /// The earliest span without a parent id.
    pub(crate) root: Option<usize>,
    pub(crate) start_ns: i64,
    pub(crate) end_ns: i64,
}

/// Sorts by start, span id and kind, and keeps the first of those with equal span id and kind.
pub(crate) fn deduplicated(mut rows: Vec<SpanRow>) -> Vec<SpanRow> {
    rows.sort_by(|a, b| a.time_ns.cmp(&b.time_ns).then_with(|| (a.span_id(), a.kind()).cmp(&(b.span_id(), b.kind()))));
    let mut seen = hashbrown::HashSet::with_capacity(rows.len());
    let is_first: Vec<bool> = rows.iter().map(|row| seen.insert((row.span_id(), row.kind()))).collect();
    drop(seen);
    let mut is_first = is_first.into_iter();
    rows.retain(|_| is_first.next() == Some(true));
    rows
}

impl Trace {
    /// `None` without spans; [`Error::Corrupt`] when events or links do not decode.
    pub(crate) fn assemble(id: [u8; 16], rows: Vec<SpanRow>, needs: Needs) -> Result<Option<Self>> {
        let rows = deduplicated(rows);
        let Some(start_ns) = rows.first().map(|r| r.time_ns) else { return Ok(None) };
        let end_ns = rows.iter().map(SpanRow::end_ns).max().unwrap_or(start_ns);
        let root = rows.iter().position(|r| r.parent_span_id().is_empty());
        let keys: Vec<SpanKey> = rows.iter().map(|r| SpanKey::new(r.span_id(), r.parent_span_id(), r.kind())).collect();
        let mut parents = Vec::new();
        link_parents(&keys, &mut Vec::new(), &mut parents);
        Ok(Some(Self { id, root, start_ns, end_ns, ..Self::with_parents(rows, &parents, needs)? }))
    }

    /// Spans of any traces, to be looked at one by one: none has a parent or a child here.
    pub(crate) fn of_strangers(rows: Vec<SpanRow>, needs: Needs) -> Result<Self> {
        let parent = |row: &SpanRow| if row.parent_span_id().is_empty() { Parent::Root } else { Parent::Missing };
        let parents: Vec<Parent> = rows.iter().map(parent).collect();
        Self::with_parents(rows, &parents, needs)
    }

    fn with_parents(rows: Vec<SpanRow>, parents: &[Parent], needs: Needs) -> Result<Self> {
        let tree = Tree::new(&(0..rows.len() as u32).collect::<Vec<_>>(), parents, [rows.len()]);
        let spans = rows.into_iter().map(|row| span(row, needs)).collect::<Result<_>>()?;
        Ok(Self { id: [0; 16], spans, tree, root: None, start_ns: 0, end_ns: 0 })
    }

    /// Position of each span and of its parent. Parents come before their children.
    pub(crate) fn top_down(&self) -> impl DoubleEndedIterator<Item = (usize, Option<usize>)> + '_ {
        self.tree
            .order
            .iter()
            .map(|&at| (at as usize, self.tree.places[at as usize].parent.map(|parent| parent as usize)))
    }

    /// Whether a span of the trace overlaps the closed range. A span that ends long after `now_ns` has a wrong end, which
    /// would bring it into every later search, so only its start counts.
    pub(crate) fn overlaps(&self, start_ns: i64, end_ns: i64, now_ns: i64) -> bool {
        self.spans.iter().any(|Span { row, .. }| {
            let has_ended = row.end_ns() <= now_ns.max(row.time_ns).saturating_add(AHEAD_NS_MAX);
            row.time_ns <= end_ns && start_ns <= if has_ended { row.end_ns() } else { row.time_ns }
        })
    }

    pub(crate) fn duration_ns(&self) -> i64 {
        self.end_ns.saturating_sub(self.start_ns)
    }

    /// Name of the root span, or "".
    pub(crate) fn root_name(&self) -> &str {
        self.root.map_or("", |r| self.spans[r].row.name())
    }

    /// Service of the root span, or "".
    pub(crate) fn root_service(&self) -> &str {
        self.root.map_or("", |r| self.spans[r].row.stream.service_name())
    }

    /// As search results show it.
    pub(crate) fn root_service_shown(&self) -> String {
        if self.root.is_some() { self.root_service() } else { ROOT_MISSING }.to_owned()
    }

    pub(crate) fn service_stats(&self) -> BTreeMap<String, ServiceStats> {
        let mut stats: BTreeMap<String, ServiceStats> = BTreeMap::new();
        for span in &self.spans {
            let entry = stats.entry(span.row.stream.service_name().to_owned()).or_default();
            entry.span_count += 1;
            entry.error_count += u32::from(span.row.status_code() == 2);
        }
        stats
    }
}

fn span(row: SpanRow, needs: Needs) -> Result<Span> {
    let corrupt = |what, e: trine_store::codec::Error| Error::Corrupt { what, reason: e.to_string() };
    let events = match row.intrinsic(intrinsic::EVENTS) {
        Some(Value::Bytes(b)) if needs.events => decode_events(b).map_err(|e| corrupt("span events", e))?,
        _ => Vec::new(),
    };
    let links = match row.intrinsic(intrinsic::LINKS) {
        Some(Value::Bytes(b)) if needs.links => decode_links(b).map_err(|e| corrupt("span links", e))?,
        _ => Vec::new(),
    };
    Ok(Span { row, events, links })
}
