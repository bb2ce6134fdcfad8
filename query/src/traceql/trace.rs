//! A whole trace, put together from its spans: each once, in order, with parents and nested-set numbers.
use std::collections::BTreeMap;

use trine_store::model::events::{Event, Link, decode_events, decode_links};
use trine_store::model::{Value, intrinsic};
use trine_store::rows::{Parent, SpanKey, Tree, link_parents};

use crate::error::{Error, Result};
use crate::stop::Stop;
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

/// The values in which the spans of a large trace differ. Spans that agree in all other values share one [`Span`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packed {
    /// An id of another length stays in the shared span.
    pub(crate) id: [u8; 8],
    pub(crate) parent: [u8; 8],
    pub(crate) time_ns: i64,
    pub(crate) duration_ns: i64,
    /// Position in [`Trace::spans`].
    pub(crate) shared: usize,
}

impl Packed {
    fn span_id<'a>(&'a self, shared: &'a SpanRow) -> &'a [u8] {
        if shared.span_id().is_empty() { &self.id } else { shared.span_id() }
    }

    fn parent_id<'a>(&'a self, shared: &'a SpanRow) -> &'a [u8] {
        if self.parent == [0; 8] { shared.parent_span_id() } else { &self.parent }
    }
}

/// A trace with at least one span.
#[derive(Debug)]
pub(crate) struct Trace {
    pub(crate) id: [u8; 16],
    /// By start, then span id, then kind. A packed trace has that order in `packed`, and its shared spans here.
    pub(crate) spans: Vec<Span>,
    packed: Vec<Packed>,
    /// Set where the evaluation may take long.
    pub(crate) stop: Option<Stop>,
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

    /// Puts a large trace together. No span is repeated.
    pub(crate) fn of_packed(
        id: [u8; 16],
        shared: Vec<SpanRow>,
        mut packed: Vec<Packed>,
        needs: Needs,
        stop: &Stop,
    ) -> Result<Self> {
        let kinds = Vec::from_iter(shared.iter().map(SpanRow::kind));
        packed.sort_unstable_by_key(|one| (one.time_ns, one.id, kinds[one.shared]));
        stop.check()?;
        let key = |one: &Packed| {
            let row = &shared[one.shared];
            SpanKey::new(one.span_id(row), one.parent_id(row), kinds[one.shared])
        };
        let mut parents = Vec::new();
        link_parents(&Vec::from_iter(packed.iter().map(key)), &mut Vec::new(), &mut parents);
        stop.check()?;
        let root = packed.iter().position(|one| one.parent_id(&shared[one.shared]).is_empty());
        let start_ns = packed.first().map_or(0, |first| first.time_ns);
        let end_ns = packed.iter().map(|one| one.time_ns.saturating_add(one.duration_ns)).fold(start_ns, i64::max);
        let stop = Some(stop.clone());
        Ok(Self { id, packed, stop, root, start_ns, end_ns, ..Self::with_parents(shared, &parents, needs)? })
    }

    /// Spans of any traces, to be looked at one by one: none has a parent or a child here.
    pub(crate) fn of_strangers(rows: Vec<SpanRow>, needs: Needs) -> Result<Self> {
        let parent = |row: &SpanRow| if row.parent_span_id().is_empty() { Parent::Root } else { Parent::Missing };
        let parents: Vec<Parent> = rows.iter().map(parent).collect();
        Self::with_parents(rows, &parents, needs)
    }

    fn with_parents(rows: Vec<SpanRow>, parents: &[Parent], needs: Needs) -> Result<Self> {
        let tree = Tree::new(&(0..parents.len() as u32).collect::<Vec<_>>(), parents, [parents.len()]);
        let spans = rows.into_iter().map(|row| span(row, needs)).collect::<Result<_>>()?;
        Ok(Self { id: [0; 16], spans, packed: Vec::new(), stop: None, tree, root: None, start_ns: 0, end_ns: 0 })
    }

    pub(crate) fn span_count(&self) -> usize {
        self.tree.places.len()
    }

    /// The span at a position. It may be shared, so its ids and times come from the methods below.
    pub(crate) fn span(&self, position: usize) -> &Span {
        &self.spans[self.packed.get(position).map_or(position, |one| one.shared)]
    }

    pub(crate) fn span_id(&self, position: usize) -> &[u8] {
        let row = &self.span(position).row;
        self.packed.get(position).map_or_else(|| row.span_id(), |one| one.span_id(row))
    }

    /// Empty on a root.
    pub(crate) fn parent_id(&self, position: usize) -> &[u8] {
        let row = &self.span(position).row;
        self.packed.get(position).map_or_else(|| row.parent_span_id(), |one| one.parent_id(row))
    }

    pub(crate) fn span_start_ns(&self, position: usize) -> i64 {
        self.packed.get(position).map_or_else(|| self.spans[position].row.time_ns, |one| one.time_ns)
    }

    pub(crate) fn span_duration_ns(&self, position: usize) -> i64 {
        self.packed.get(position).map_or_else(|| self.spans[position].row.duration_ns(), |one| one.duration_ns)
    }

    /// Lets a loop over the spans end early. Only some positions read the clock.
    pub(crate) fn check(&self, position: usize) -> Result<()> {
        match &self.stop {
            // A prime, because filters often leave every n-th span.
            Some(stop) if position.is_multiple_of(251) => stop.check(),
            _ => Ok(()),
        }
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
        (0..self.span_count()).any(|position| {
            let from_ns = self.span_start_ns(position);
            let until_ns = from_ns.saturating_add(self.span_duration_ns(position));
            let has_ended = until_ns <= now_ns.max(from_ns).saturating_add(AHEAD_NS_MAX);
            from_ns <= end_ns && start_ns <= if has_ended { until_ns } else { from_ns }
        })
    }

    pub(crate) fn duration_ns(&self) -> i64 {
        self.end_ns.saturating_sub(self.start_ns)
    }

    /// Name of the root span, or "".
    pub(crate) fn root_name(&self) -> &str {
        self.root.map_or("", |r| self.span(r).row.name())
    }

    /// Service of the root span, or "".
    pub(crate) fn root_service(&self) -> &str {
        self.root.map_or("", |r| self.span(r).row.stream.service_name())
    }

    /// As search results show it.
    pub(crate) fn root_service_shown(&self) -> String {
        if self.root.is_some() { self.root_service() } else { ROOT_MISSING }.to_owned()
    }

    pub(crate) fn service_stats(&self) -> BTreeMap<String, ServiceStats> {
        let mut stats: BTreeMap<String, ServiceStats> = BTreeMap::new();
        for span in (0..self.span_count()).map(|position| self.span(position)) {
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
