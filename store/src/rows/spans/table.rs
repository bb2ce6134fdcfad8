//! The traces of one chunk, and their stored form. Byte tables: `docs/formats/rows-block.md`.
use super::TraceId;
use super::index::trace_key;
use super::tree::{Parent, SpanKey, Tree, id_number, link_parents};
use crate::codec::{self, Reader, put_ivarint, put_uvarint};
use crate::model::{Scope, intrinsic};
use crate::rows::columns::{Chunk, Mask};
use crate::rows::error::Result;

/// A trace as far as one chunk knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceEntry {
    pub id: TraceId,
    /// Start of the earliest span and end of the latest, in ns.
    pub start_ns: i64,
    pub end_ns: i64,
    /// Row of the earliest span without a parent id.
    pub root: Option<u32>,
    pub span_count: u32,
    /// Position of the first span in [`TraceTable::rows`].
    first: u32,
}

/// The traces of a chunk, in the order of their first rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TraceTable {
    pub traces: Vec<TraceEntry>,
    /// For each row, the position of its trace in `traces`.
    pub trace_of: Vec<u32>,
    /// Rows trace by trace; those of a trace by start, span id and kind.
    pub(super) rows: Vec<u32>,
    /// Index key and position of each trace, sorted.
    by_key: Vec<(u64, u32)>,
}

impl TraceTable {
    /// Rows of the trace at a position, by start.
    pub fn rows_of(&self, trace: u32) -> &[u32] {
        let entry = &self.traces[trace as usize];
        &self.rows[entry.first as usize..][..entry.span_count as usize]
    }

    /// Positions of the traces with an index key.
    pub(super) fn with_key(&self, key: u64) -> impl Iterator<Item = u32> + '_ {
        let from = self.by_key.partition_point(|entry| entry.0 < key);
        self.by_key[from..].iter().take_while(move |entry| entry.0 == key).map(|entry| entry.1)
    }

    /// Rows of the trace with an id; none if the chunk lacks it.
    pub(super) fn rows_with_id(&self, id: &TraceId) -> &[u32] {
        let found = self.with_key(trace_key(id)).find(|at| self.traces[*at as usize].id == *id);
        found.map_or(&[], |trace| self.rows_of(trace))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.traces.len() * (size_of::<TraceEntry>() + size_of::<(u64, u32)>()) + 2 * size_of_val(&self.rows[..])
    }

    /// Computes the table from the columns.
    pub(super) fn compute(chunk: &Chunk<'_>) -> Result<Self> {
        let ids = chunk.values(Scope::Intrinsic, intrinsic::TRACE_ID)?;
        let durations = chunk.values(Scope::Intrinsic, intrinsic::DURATION_NS)?;
        let keys = span_keys(chunk)?;
        let times = chunk.times()?;
        let mut positions: hashbrown::HashMap<TraceId, u32> = hashbrown::HashMap::new();
        let mut table = Self { rows: (0..chunk.rows()).collect(), ..Self::default() };
        for (row, &start_ns) in (0..).zip(times) {
            let id = ids.bytes(row).try_into().unwrap_or_default();
            let at = *positions.entry(id).or_insert_with(|| {
                table.traces.push(TraceEntry { id, start_ns, end_ns: start_ns, root: None, span_count: 0, first: 0 });
                table.traces.len() as u32 - 1
            });
            let trace = &mut table.traces[at as usize];
            trace.start_ns = trace.start_ns.min(start_ns);
            trace.end_ns = trace.end_ns.max(start_ns.saturating_add(durations.int(row).max(0)));
            trace.span_count += 1;
            table.trace_of.push(at);
        }
        let rank = |row: usize| (table.trace_of[row], times[row], keys[row].id, keys[row].kind);
        table.rows.sort_by_key(|row| rank(*row as usize));
        let mut first = 0;
        for trace in &mut table.traces {
            let rows = &table.rows[first as usize..][..trace.span_count as usize];
            trace.root = rows.iter().copied().find(|row| keys[*row as usize].parent == 0);
            trace.first = first;
            first += trace.span_count;
        }
        Ok(table.indexed())
    }

    /// Computes the parent of each span, in the order of `rows`.
    pub(super) fn compute_parents(&self, chunk: &Chunk<'_>) -> Result<Vec<Parent>> {
        let keys = span_keys(chunk)?;
        let keys: Vec<SpanKey> = self.rows.iter().map(|row| keys[*row as usize]).collect();
        let mut by_id = Vec::new();
        let mut parents = Vec::with_capacity(keys.len());
        for trace in &self.traces {
            link_parents(&keys[trace.first as usize..][..trace.span_count as usize], &mut by_id, &mut parents);
        }
        Ok(parents)
    }

    /// Takes the times and the root of each trace from its visible spans. All rows stay with their traces.
    pub(super) fn of_visible(&self, chunk: &Chunk<'_>, visible: &Mask) -> Result<Self> {
        let durations = chunk.values(Scope::Intrinsic, intrinsic::DURATION_NS)?;
        let parents = chunk.values(Scope::Intrinsic, intrinsic::PARENT_SPAN_ID)?;
        let times = chunk.times()?;
        let mut table = self.clone();
        for (trace, at) in table.traces.iter_mut().zip(0..) {
            let rows = || self.rows_of(at).iter().copied().filter(|row| visible.contains(*row));
            let ends = rows().map(|row| times[row as usize].saturating_add(durations.int(row).max(0)));
            trace.start_ns = rows().next().map_or(trace.start_ns, |first| times[first as usize]);
            trace.end_ns = ends.max().unwrap_or(trace.start_ns);
            trace.root = rows().find(|row| id_number(parents.bytes(*row)) == 0);
        }
        Ok(table)
    }

    /// Builds the trees of the visible spans. Hidden spans have no relatives.
    ///
    /// The stored parents would not do, because a visible span may share its id with a hidden parent.
    pub(super) fn tree_of_visible(&self, chunk: &Chunk<'_>, visible: &Mask) -> Result<Tree> {
        let keys = span_keys(chunk)?;
        let (mut rows, hidden): (Vec<u32>, Vec<u32>) = self.rows.iter().partition(|row| visible.contains(**row));
        let (mut parents, mut lengths) = (Vec::with_capacity(keys.len()), Vec::new());
        let (mut of_trace, mut by_id) = (Vec::new(), Vec::new());
        for trace in rows.chunk_by(|a, b| self.trace_of[*a as usize] == self.trace_of[*b as usize]) {
            of_trace.clear();
            of_trace.extend(trace.iter().map(|row| keys[*row as usize]));
            link_parents(&of_trace, &mut by_id, &mut parents);
            lengths.push(trace.len());
        }
        lengths.push(hidden.len());
        rows.extend(hidden);
        parents.resize(rows.len(), Parent::Missing);
        Ok(Tree::new(&rows, &parents, lengths))
    }

    fn indexed(mut self) -> Self {
        self.by_key = self.traces.iter().zip(0..).map(|(trace, at)| (trace_key(&trace.id), at)).collect();
        self.by_key.sort_unstable();
        self
    }

    /// `uv traces`; for each row `iv row - position`; for each trace `uv spans, uv root, uv duration`. Ids and starts
    /// are those of each trace's first span.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_uvarint(&mut out, self.traces.len() as u64);
        self.rows.iter().zip(0..).for_each(|(row, at)| put_ivarint(&mut out, i64::from(*row) - at));
        for (trace, at) in self.traces.iter().zip(0..) {
            let root = self.rows_of(at).iter().position(|row| Some(*row) == trace.root);
            put_uvarint(&mut out, u64::from(trace.span_count));
            put_uvarint(&mut out, root.map_or(0, |root| root as u64 + 1));
            put_uvarint(&mut out, trace.end_ns.abs_diff(trace.start_ns));
        }
        out
    }

    /// `times` has the start of each row, and `id_of` gives its trace id.
    pub(super) fn decode(bytes: &[u8], times: &[i64], id_of: impl Fn(u32) -> TraceId) -> Decoded<Self> {
        let mut r = Reader::new(bytes);
        let count = r.count(3, "traces count")?;
        let mut table = Self { trace_of: vec![u32::MAX; times.len()], ..Self::default() };
        for at in 0..times.len() as i64 {
            let row = r.ivarint("row of a span")?.wrapping_add(at);
            table.rows.push(below(row as u64, times.len(), &r, "row of a span")?);
        }
        let mut first = 0;
        for at in 0..count as u32 {
            let left = &table.rows[first as usize..];
            let span_count = below(r.uvarint("spans count")?.wrapping_sub(1), left.len(), &r, "spans count")? + 1;
            let rows = &left[..span_count as usize];
            let root = below(r.uvarint("root")?, rows.len() + 1, &r, "root")?;
            let root = root.checked_sub(1).map(|root| rows[root as usize]);
            let start_ns = times[rows[0] as usize];
            let end_ns = start_ns.saturating_add_unsigned(r.uvarint("trace duration")?);
            rows.iter().for_each(|row| table.trace_of[*row as usize] = at);
            table.traces.push(TraceEntry { id: id_of(rows[0]), start_ns, end_ns, root, span_count, first });
            first += span_count;
        }
        // Every row has a trace only if the rows are a permutation.
        if !r.is_empty() || table.trace_of.contains(&u32::MAX) {
            return Err(codec::Error::Invalid { what: "table of traces", at: r.position() });
        }
        Ok(table.indexed())
    }

    /// Reads what [`encode_parents`] wrote.
    pub(super) fn decode_parents(&self, bytes: &[u8]) -> Decoded<Vec<Parent>> {
        let mut r = Reader::new(bytes);
        let mut parents = Vec::with_capacity(self.rows.len());
        for trace in &self.traces {
            for _ in 0..trace.span_count {
                parents.push(match r.uvarint("parent")? {
                    0 => Parent::Root,
                    1 => Parent::Missing,
                    code => Parent::At(below(code - 2, trace.span_count as usize, &r, "parent")?),
                });
            }
        }
        Ok(parents)
    }
}

type Decoded<T> = std::result::Result<T, codec::Error>;

/// One `uv` for each span: 0 for a root, 1 for a missing parent, else the parent's position in the trace plus 2.
pub(super) fn encode_parents(parents: &[Parent]) -> Vec<u8> {
    let mut out = Vec::with_capacity(parents.len());
    for parent in parents {
        let code = match parent {
            Parent::Root => 0,
            Parent::Missing => 1,
            Parent::At(position) => u64::from(*position) + 2,
        };
        put_uvarint(&mut out, code);
    }
    out
}

fn below(number: u64, bound: usize, r: &Reader<'_>, what: &'static str) -> Decoded<u32> {
    if number < bound as u64 { Ok(number as u32) } else { Err(codec::Error::Invalid { what, at: r.position() }) }
}

fn span_keys(chunk: &Chunk<'_>) -> Result<Vec<SpanKey>> {
    let ids = chunk.values(Scope::Intrinsic, intrinsic::SPAN_ID)?;
    let parents = chunk.values(Scope::Intrinsic, intrinsic::PARENT_SPAN_ID)?;
    let kinds = chunk.values(Scope::Intrinsic, intrinsic::KIND)?;
    Ok((0..chunk.rows()).map(|row| SpanKey::new(ids.bytes(row), parents.bytes(row), kinds.int(row))).collect())
}
