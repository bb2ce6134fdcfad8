//! Chooses the blocks that a scan of spans opens: those near its range, and distant ones that share a trace with it.
//!
//! A trace whose root is near has nothing in older blocks. So usual traces cause no read of those.
use std::sync::Arc;

use super::SpanChunks;
use crate::memory::Charge;
use crate::rows::block::Section;
use crate::rows::error::Result;
use crate::rows::reading::{Form, Reading, fingerprint};
use crate::rows::scan::RowScan;
use crate::rows::spans::index::{KEY_MAX, TraceIndex, has_any, trace_key};
use crate::rows::spans::source::SpanSource;
use crate::rows::spans::splits::{Address, NEAR_ROWS};

/// Blocks within this time of the range are always opened.
const REACH_NS: i64 = 12 * 3600 * 1_000_000_000;
/// Max spans of a range whose roots are looked up. For more, a comparison of the indexes is cheaper.
const ROOTED_ROWS_MAX: u64 = 1 << 18;

/// The spans of a block or head.
enum Place {
    Open(SpanSource),
    Distant { section: Section, gap_ns: i64 },
}

impl Place {
    fn rows(&self) -> u64 {
        match self {
            Self::Open(source) => source.rows,
            Self::Distant { section, .. } => section.entry().rows,
        }
    }
}

impl SpanChunks {
    /// `sections` and `heads` come in log order.
    pub(in crate::rows) fn new(
        scan: RowScan,
        (sections, heads): (Vec<Section>, impl Iterator<Item = SpanSource>),
        reading: Arc<Reading>,
    ) -> Result<Self> {
        let mut places = Vec::new();
        for section in sections {
            let later_ns = section.entry().min_ns.saturating_sub(scan.max_ns);
            let gap_ns = if later_ns > 0 { later_ns } else { scan.min_ns.saturating_sub(section.end_ns()?) };
            let is_near = gap_ns <= REACH_NS;
            places.push(if is_near {
                Place::Open(SpanSource::stored(section)?)
            } else {
                Place::Distant { section, gap_ns }
            });
        }
        places.extend(heads.map(Place::Open));
        let near = Self::of_places(scan, &places, reading)?;
        if near.open_linked(&mut places)? { Self::of_places(near.scan, &places, near.reading) } else { Ok(near) }
    }

    fn of_places(scan: RowScan, places: &[Place], reading: Arc<Reading>) -> Result<Self> {
        let mut sources = Vec::new();
        let mut distant = Vec::new();
        for place in places {
            match place {
                Place::Open(source) => sources.push(source.clone()),
                Place::Distant { section, gap_ns } => distant.push((gap_ns, section)),
            }
        }
        distant.sort_by_key(|(gap_ns, _)| **gap_ns);
        let mut rows = 0u64;
        let nearest = distant.into_iter().map(|(_, section)| section).take_while(|section| {
            rows = rows.saturating_add(section.entry().rows);
            rows <= NEAR_ROWS
        });
        Self::of_sources(scan, sources, nearest.cloned().collect(), reading)
    }

    /// Opens the distant places that share a trace with the chunks. Returns whether there are any.
    fn open_linked(&self, places: &mut [Place]) -> Result<bool> {
        let positions: Vec<usize> = (0..places.len()).filter(|at| matches!(places[*at], Place::Open(_))).collect();
        let mut rows_before = vec![0u64];
        places
            .iter()
            .for_each(|place| rows_before.push(rows_before[rows_before.len() - 1].saturating_add(place.rows())));
        let rows_in_range: u64 = self.chunks.iter().map(|chunk| u64::from(self.outline(*chunk).rows)).sum();
        let mut has_opened = false;
        for chunks in self.chunks.chunk_by(|a, b| a.source == b.source) {
            let source = &self.sources[chunks[0].source as usize];
            let own = positions[chunks[0].source as usize];
            // The tables of a cold block are in the bucket, but its index is not.
            let reads_roots = rows_in_range <= ROOTED_ROWS_MAX && !source.is_cold();
            let mut links = Links { all: self, chunks, rootless: None, keys: None, held: self.scan.memory.open() };
            for (at, place) in places.iter_mut().enumerate() {
                let Place::Distant { section, .. } = place else { continue };
                // Split traces are compared within the same bound.
                if rows_before[own.max(at) + 1] - rows_before[own.min(at)] > NEAR_ROWS {
                    continue;
                }
                // Nothing in a trace tells that it goes on later.
                let is_older = section.entry().min_ns < self.scan.min_ns;
                let is_linked =
                    if is_older && reads_roots { links.by_roots(section)? } else { links.by_index(section)? };
                if is_linked {
                    *place = Place::Open(SpanSource::stored(section.clone())?);
                    has_opened = true;
                }
            }
        }
        Ok(has_opened)
    }

    /// Sorted keys of the traces that have no root in a piece.
    fn rootless_in(&self, address: Address) -> Result<Arc<Vec<u64>>> {
        self.reading.cached(self.outline(address).id, Form::Rootless, || {
            let table = self.open(address)?.all_traces()?;
            let rootless = table.traces.iter().filter(|trace| trace.root.is_none());
            let mut keys: Vec<u64> = rootless.map(|trace| trace_key(&trace.id)).collect();
            keys.sort_unstable();
            let bytes = keys.capacity() * size_of::<u64>();
            Ok((keys, bytes))
        })
    }

    /// Sorted keys of the traces of some chunks that have no root in any local piece within reach.
    fn rootless(&self, chunks: &[Address]) -> Result<Vec<u64>> {
        let mut keys = Vec::new();
        for chunk in chunks {
            keys.extend_from_slice(&self.rootless_in(*chunk)?);
        }
        keys.sort_unstable();
        keys.dedup();
        let mut parts = Vec::new();
        for key in &keys {
            parts.extend(self.splits(chunks[0].source)?.pieces_of(*key).map(|piece| (piece, *key)));
        }
        parts.retain(|(piece, _)| !self.sources[piece.source as usize].is_cold());
        parts.sort_unstable();
        let mut rooted = hashbrown::HashSet::<u64>::new();
        for parts in parts.chunk_by(|a, b| a.0 == b.0) {
            let rootless = self.rootless_in(parts[0].0)?;
            rooted.extend(parts.iter().map(|(_, key)| *key).filter(|key| rootless.binary_search(key).is_err()));
        }
        keys.retain(|key| !rooted.contains(key));
        Ok(keys)
    }
}

/// Compares the chunks of one source with distant sections. Each list of keys is made when it is first needed.
struct Links<'c> {
    all: &'c SpanChunks,
    chunks: &'c [Address],
    rootless: Option<Vec<u64>>,
    keys: Option<Vec<u64>>,
    held: Charge,
}

impl Links<'_> {
    /// Whether the section has a part of a trace that lacks its root.
    fn by_roots(&mut self, section: &Section) -> Result<bool> {
        if self.rootless.is_none() {
            let keys = self.rootless.insert(self.all.rootless(self.chunks)?);
            self.held.add(size_of_val(&keys[..]) as u64)?;
        }
        let Some(keys) = self.rootless.as_ref().filter(|keys| !keys.is_empty()) else { return Ok(false) };
        let reading = &self.all.reading;
        let [first, _] = self.all.sources[self.chunks[0].source as usize].identity();
        let find = || Ok((has_any(section, keys, reading)?, 0));
        Ok(*reading.cached_while(first, Form::Linked(section.id()), fingerprint(keys.iter().copied()), find)?)
    }

    /// Whether the section has a part of any trace of the source.
    fn by_index(&mut self, section: &Section) -> Result<bool> {
        let SpanChunks { sources, reading, .. } = self.all;
        let source = &sources[self.chunks[0].source as usize];
        let [first, last] = source.identity();
        let find = || {
            if self.keys.is_none() {
                let keys = self.keys.insert(Vec::new());
                TraceIndex::new(source, reading)?.for_each(0..=KEY_MAX, |entries| {
                    keys.push(entries[0].key());
                    Ok(self.held.add(2 * size_of::<u64>() as u64)?)
                })?;
            }
            Ok((has_any(section, self.keys.as_deref().unwrap_or_default(), reading)?, 0))
        };
        Ok(*reading.cached_while(first, Form::Linked(section.id()), last, find)?)
    }
}
