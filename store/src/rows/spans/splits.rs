//! Split traces: those with spans in more than one piece. They are found by comparing the indexes of sources.
use std::sync::Arc;

use super::index::{IndexEntry, KEY_MAX, TraceIndex};
use super::source::SpanSource;
use crate::rows::error::Result;
use crate::rows::reading::{Form, Reading, fingerprint};

/// Sources are compared if at most this time lies between their spans,
pub(crate) const NEAR_NS: i64 = 3600 * 1_000_000_000;
/// or if they and the sources between them have at most this many spans. Without such bounds, a query would cost more
/// the more old data there is.
pub(super) const NEAR_ROWS: u64 = 4 << 20;

/// A piece by the number of its source and its own number there. Addresses sort in log order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Address {
    pub(super) source: u32,
    pub(super) piece: u32,
}

/// The split traces of one source.
#[derive(Debug)]
pub(super) struct Splits {
    /// Key and piece of each part of these traces, in this source and in others, sorted.
    parts: Vec<(u64, Address)>,
    /// Piece and key of the parts in this source, sorted.
    own: Vec<(u32, u64)>,
    /// The pieces of `parts`, sorted, each once.
    pub(super) pieces: Vec<Address>,
}

impl Splits {
    /// Finds the split traces of source `at`. `sources` come in log order.
    pub(super) fn find(sources: &[SpanSource], at: usize, reading: &Arc<Reading>) -> Result<Arc<Self>> {
        let near = neighbours(sources, at);
        let inputs =
            fingerprint(near.iter().flat_map(|&other| sources[other].identity().into_iter().chain([other as u64])));
        reading.cached_while(sources[at].identity()[0], Form::Splits, inputs, || {
            let mut held = reading.memory.open();
            let mut parts = Vec::new();
            for other in near {
                let pair = [at.min(other), at.max(other)];
                let common = common(&sources[pair[0]], &sources[pair[1]], reading)?;
                for (source, entries) in pair.into_iter().zip(common.iter()) {
                    held.add((entries.len() * size_of::<(u64, Address)>()) as u64)?;
                    let source = source as u32;
                    parts.extend(entries.iter().map(|entry| (entry.key(), Address { source, piece: entry.piece() })));
                }
            }
            let splits = Self::new(parts, at as u32);
            let bytes = splits.memory_bytes();
            Ok((splits, bytes))
        })
    }

    fn new(mut parts: Vec<(u64, Address)>, source: u32) -> Self {
        parts.sort();
        parts.dedup();
        parts.shrink_to_fit();
        let own = parts.iter().filter(|(_, address)| address.source == source);
        let mut own: Vec<(u32, u64)> = own.map(|(key, address)| (address.piece, *key)).collect();
        own.sort_unstable();
        let mut pieces: Vec<Address> = parts.iter().map(|part| part.1).collect();
        pieces.sort_unstable();
        pieces.dedup();
        pieces.shrink_to_fit();
        Self { parts, own, pieces }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&self.parts[..]) + size_of_val(&self.own[..]) + size_of_val(&self.pieces[..])
    }

    /// Keys of the split traces of one piece of the source.
    pub(super) fn keys_in(&self, piece: u32) -> impl Iterator<Item = u64> + '_ {
        let from = self.own.partition_point(|part| part.0 < piece);
        self.own[from..].iter().take_while(move |part| part.0 == piece).map(|part| part.1)
    }

    /// The pieces with a part of a trace, in log order; none if the trace is not split.
    pub(super) fn pieces_of(&self, key: u64) -> impl Iterator<Item = Address> + '_ {
        let from = self.parts.partition_point(|part| part.0 < key);
        self.parts[from..].iter().take_while(move |part| part.0 == key).map(|part| part.1)
    }
}

/// The sources that are compared with source `at`, itself included. The relation is symmetric, so both parts of a trace
/// know of each other or neither does.
fn neighbours(sources: &[SpanSource], at: usize) -> Vec<usize> {
    let mut rows_before = vec![0];
    sources.iter().for_each(|source| rows_before.push(rows_before[rows_before.len() - 1] + source.rows));
    let is_near = |other: &usize| {
        let (a, b) = (&sources[at], &sources[*other]);
        let gap_ns = a.min_ns.max(b.min_ns).saturating_sub(a.end_ns.min(b.end_ns));
        gap_ns <= NEAR_NS || rows_before[at.max(*other) + 1] - rows_before[at.min(*other)] <= NEAR_ROWS
    };
    (0..sources.len()).filter(is_near).collect()
}

/// The entries of two sources with keys that both have. For one source: those of keys that it has more than once.
fn common(older: &SpanSource, newer: &SpanSource, reading: &Arc<Reading>) -> Result<Arc<[Vec<IndexEntry>; 2]>> {
    let ([old_id, old_last], [new_id, new_last]) = (older.identity(), newer.identity());
    reading.cached_while(new_id, Form::Common(old_id), fingerprint([old_last, new_last]), || {
        let sources = [older, newer];
        let (small, large) = if older.rows <= newer.rows { (0, 1) } else { (1, 0) };
        let mut common = [Vec::new(), Vec::new()];
        let mut probed = TraceIndex::new(sources[large], reading)?;
        TraceIndex::new(sources[small], reading)?.for_each(0..=KEY_MAX, |entries| {
            let found = if old_id == new_id { &entries[1..] } else { probed.find(entries[0].key())? };
            if !found.is_empty() {
                common[small].extend_from_slice(entries);
                common[large].extend_from_slice(found);
            }
            Ok(())
        })?;
        let bytes = common.iter().map(|entries| entries.capacity() * size_of::<IndexEntry>()).sum();
        Ok((common, bytes))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::piece::Source;

    #[test]
    fn much_old_data_is_not_compared() {
        let source = |hour: i64, rows: u64| {
            let min_ns = hour * NEAR_NS;
            let mut source = SpanSource::from(Source::new(Arc::default(), Vec::new()));
            (source.min_ns, source.end_ns, source.rows) = (min_ns, min_ns, rows);
            source
        };
        let sources = [source(0, 1), source(10, NEAR_ROWS), source(11, NEAR_ROWS), source(20, 1), source(90, 1)];
        let all: Vec<Vec<usize>> = (0..sources.len()).map(|at| neighbours(&sources, at)).collect();
        assert_eq!(all, [vec![0], vec![1, 2], vec![1, 2], vec![3, 4], vec![3, 4]]);
    }
}
