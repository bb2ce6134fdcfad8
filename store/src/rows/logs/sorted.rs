//! The lines of a tail batch in the order of a granule. The first query that needs this order makes it.
use hashbrown::HashMap;

use crate::rows::columns::Chunk;
use crate::rows::error::Result;
use crate::rows::filter::value_hash;
use crate::rows::granule::StreamSpan;
use crate::rows::merge::same_entry;
use crate::rows::tail::TailBatch;

/// Lines by stream, time and arrival, without repeated ones.
#[derive(Debug)]
pub(super) struct SortedTail {
    /// Row of the batch at each position.
    pub(super) rows: Vec<u32>,
    pub(super) times: Vec<i64>,
    pub(super) spans: Vec<StreamSpan>,
}

impl SortedTail {
    /// `chunk` is that of `batch`.
    pub(super) fn new(batch: &TailBatch, chunk: &Chunk<'_>) -> Result<Self> {
        let place = |row: &u32| (batch.stream_ref(*row), batch.time_ns(*row));
        let mut all: Vec<u32> = (0..batch.len() as u32).collect();
        all.sort_by_key(place);
        let mut rows = Vec::with_capacity(all.len());
        for alike in all.chunk_by(|a, b| place(a) == place(b)) {
            match alike {
                [row] => rows.push(*row),
                _ => push_distinct(alike, chunk, &mut rows)?,
            }
        }
        let span = |of_stream: &[u32]| StreamSpan {
            stream: batch.stream_ref(of_stream[0]),
            rows: of_stream.len() as u32,
            min_ns: batch.time_ns(of_stream[0]),
            max_ns: batch.time_ns(of_stream[of_stream.len() - 1]),
            body_bytes: of_stream.iter().map(|row| batch.body(*row).len() as u64).sum(),
        };
        let spans = rows.chunk_by(|a, b| batch.stream_ref(*a) == batch.stream_ref(*b)).map(span).collect();
        Ok(Self { times: rows.iter().map(|row| batch.time_ns(*row)).collect(), rows, spans })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&self.rows[..]) + size_of_val(&self.times[..]) + size_of_val(&self.spans[..])
    }
}

/// Appends the first of each set of equal rows.
fn push_distinct(alike: &[u32], chunk: &Chunk<'_>, out: &mut Vec<u32>) -> Result<()> {
    let mut seen: HashMap<u64, Vec<u32>> = HashMap::new();
    'rows: for &number in alike {
        let row = chunk.row(number)?;
        let earlier = seen.entry(entry_hash(row)?).or_default();
        for other in earlier.iter() {
            if same_entry(row, chunk.row(*other)?)? {
                continue 'rows;
            }
        }
        earlier.push(number);
        out.push(number);
    }
    Ok(())
}

/// Hash of a line and of the texts of its metadata. Many lines may share stream, time and text.
pub(super) fn entry_hash(row: crate::rows::Row<'_>) -> Result<u64> {
    let mut hash = value_hash(row.body()?);
    row.for_each_attr(&mut |attr| {
        hash = hash.rotate_left(1) ^ value_hash(attr.value.as_str().unwrap_or_default().as_bytes());
    })?;
    Ok(hash)
}
