//! A granule or a tail batch as one thread of a query reads it.
use std::cell::{OnceCell, RefCell};
use std::sync::Arc;

use super::mask::Mask;
use super::values::Values;
use crate::memory::{Account, Charge};
use crate::model::Scope;
use crate::rows::error::Result;
use crate::rows::granule::RowHeads;
use crate::rows::piece::{ClosedPiece, Piece, Rows};
use crate::rows::reading::{Form, Reading};
use crate::rows::row::Row;
use crate::rows::scan::{AttrCondition, overlaps};
use crate::rows::spans::SpanSource;
use crate::rows::stream::{StreamInfo, StreamRef};
use crate::rows::stream_table::StreamTable;

/// Rows that are read by column. Making a chunk reads nothing. Each column is charged to the query and decoded at its
/// first use, unless the cache has it.
#[derive(Debug)]
pub struct Chunk<'a> {
    pub(in crate::rows) closed: ClosedPiece,
    streams: Streams<'a>,
    pub(in crate::rows) reading: &'a Arc<Reading>,
    piece: OnceCell<Arc<Piece>>,
    heads: OnceCell<Arc<RowHeads>>,
    values: RefCell<Vec<(Scope, String, Arc<Values>)>>,
    held: RefCell<Charge>,
}

#[derive(Clone, Debug)]
enum Streams<'a> {
    Known(&'a Arc<StreamTable>),
    /// They are read at their first use.
    Of(&'a SpanSource, OnceCell<Arc<StreamTable>>),
}

impl<'a> Chunk<'a> {
    pub(in crate::rows) fn new(closed: &ClosedPiece, streams: &'a Arc<StreamTable>, reading: &'a Arc<Reading>) -> Self {
        Self::with(closed.clone(), Streams::Known(streams), reading)
    }

    /// The piece of a source with a number. Reads its directory entry.
    pub(in crate::rows) fn of(source: &'a SpanSource, number: usize, reading: &'a Arc<Reading>) -> Result<Self> {
        let chunk = Self::with(source.piece(number)?, Streams::Of(source, OnceCell::new()), reading);
        if let (ClosedPiece::Granule(granule), Some(_)) = (&chunk.closed, source.section()) {
            chunk.hold(granule.memory_bytes())?;
        }
        Ok(chunk)
    }

    fn with(closed: ClosedPiece, streams: Streams<'a>, reading: &'a Arc<Reading>) -> Self {
        let (piece, heads, values) = Default::default();
        Self { closed, streams, reading, piece, heads, values, held: RefCell::new(reading.memory.open()) }
    }

    /// The same rows with a charge of their own, for columns that are needed only for a moment.
    pub fn again(&self) -> Self {
        Self { piece: self.piece.clone(), ..self.beside(&self.closed) }
    }

    /// Another piece with the same table of streams.
    pub(in crate::rows) fn beside(&self, closed: &ClosedPiece) -> Self {
        Self::with(closed.clone(), self.streams.clone(), self.reading)
    }

    pub(in crate::rows) fn table(&self) -> Result<&Arc<StreamTable>> {
        match &self.streams {
            Streams::Known(table) => Ok(table),
            Streams::Of(source, table) => once(table, || source.streams_of(&self.closed)),
        }
    }

    /// Number of rows.
    pub fn rows(&self) -> u32 {
        self.closed.rows()
    }

    /// Least and greatest time of a row, in ns.
    pub fn time_range(&self) -> (i64, i64) {
        self.closed.times()
    }

    /// The time of each row, in ns.
    pub fn times(&self) -> Result<&[i64]> {
        Ok(&self.heads()?.times)
    }

    /// Rows in `min_ns <= t < max_ns`. Reads no times if the range covers the chunk.
    pub fn rows_in(&self, min_ns: i64, max_ns: i64) -> Result<Mask> {
        let contains = |time_ns: i64| overlaps((time_ns, time_ns), min_ns, max_ns);
        let (first_ns, last_ns) = self.time_range();
        let mut rows = Mask::all(self.rows());
        if !contains(first_ns) || !contains(last_ns) {
            let times = self.times()?;
            rows.retain(|row| contains(times[row as usize]));
        }
        Ok(rows)
    }

    /// The streams of the chunk, and for each row the position of its stream among them.
    pub fn streams(&self) -> Result<(Vec<&Arc<StreamInfo>>, &[u32])> {
        let (heads, table) = (self.heads()?, self.table()?);
        let stream = |at: &u32| table.get(StreamRef(*at)).expect("references are checked when a piece is opened");
        Ok((heads.streams.iter().map(stream).collect(), &heads.places))
    }

    /// Whether some row may satisfy all tests of some alternative, by statistics and filters. No alternatives: yes.
    pub fn may_satisfy(&self, alternatives: &[Vec<AttrCondition>]) -> Result<bool> {
        match &self.closed {
            ClosedPiece::Granule(granule) => granule.may_satisfy(alternatives, &|| self.table(), self.reading),
            ClosedPiece::Tail(batch) => Ok(batch.may_satisfy(alternatives)),
        }
    }

    /// The values of an attribute of the rows.
    pub fn values(&self, scope: Scope, key: &str) -> Result<Arc<Values>> {
        if let Some((.., known)) = self.values.borrow().iter().find(|known| known.0 == scope && known.1 == key) {
            return Ok(known.clone());
        }
        let values = self.load_values(scope, key)?;
        self.values.borrow_mut().push((scope, key.to_owned(), values.clone()));
        Ok(values)
    }

    fn load_values(&self, scope: Scope, key: &str) -> Result<Arc<Values>> {
        let rows = self.rows() as usize;
        let bytes: usize = match &self.closed {
            ClosedPiece::Granule(granule) => {
                granule.meta.columns.iter().filter(|c| c.is(scope, key)).map(|c| c.decoded_bytes()).sum()
            }
            ClosedPiece::Tail(batch) => usize::from(batch.has(scope, key)) * rows * size_of::<u64>(),
        };
        self.hold(bytes + rows * size_of::<u32>())?;
        if bytes == 0 {
            return Ok(Arc::new(Values::absent(rows)));
        }
        self.reading.cached(self.closed.id(), Form::Values(scope, key), || {
            let values = match &self.piece()?.rows {
                Rows::Granule(granule) => Values::from_granule(granule, scope, key)?,
                Rows::Tail(batch) => Values::from_tail(batch, scope, key)?,
            };
            let bytes = values.memory_bytes();
            Ok((values, bytes))
        })
    }

    /// Scopes and keys of the attributes that some of the rows have, sorted.
    pub fn keys(&self, rows: &Mask) -> Result<Vec<(Scope, &str)>> {
        let mut keys: Vec<(Scope, &str)> = match &self.closed {
            ClosedPiece::Granule(granule) => {
                let mut is_used = vec![true; granule.meta.columns.len()];
                if rows.count() < self.rows()
                    && let Rows::Granule(open) = &self.piece()?.rows
                {
                    is_used = open.columns_of(rows.iter())?;
                }
                let columns = granule.meta.columns.iter().zip(is_used);
                columns.filter(|(_, is_used)| *is_used).map(|(c, _)| (c.scope, c.key.as_str())).collect()
            }
            ClosedPiece::Tail(batch) => {
                let mut shapes = Mask::none(batch.shapes().len() as u32);
                rows.iter().for_each(|row| shapes.insert(batch.shape_number(row)));
                shapes
                    .iter()
                    .flat_map(|at| batch.shapes()[at as usize].iter())
                    .map(|c| (c.scope, c.key.as_str()))
                    .collect()
            }
        };
        keys.sort_unstable();
        keys.dedup();
        Ok(keys)
    }

    /// One row, for code that needs many of its attributes.
    pub fn row(&self, row: u32) -> Result<Row<'_>> {
        Ok(Row { piece: self.piece()?, row })
    }

    /// The answer that [`Self::keep_answer`] has kept for a question.
    pub fn kept_answer<T: Send + Sync + 'static>(&self, question: &[u8]) -> Option<Arc<T>> {
        self.reading.find(self.closed.id(), Form::Answer(question))
    }

    /// Keeps an answer for later queries. `question` must name everything that the answer depends on besides the rows.
    pub fn keep_answer<T: Send + Sync + 'static>(&self, question: &[u8], answer: Arc<T>, bytes: usize) {
        self.reading.insert(self.closed.id(), Form::Answer(question), answer, bytes);
    }

    /// The account of the query.
    pub fn memory(&self) -> &'a Account {
        &self.reading.memory
    }

    /// Charges the query until the chunk is dropped.
    pub fn hold(&self, bytes: usize) -> Result<()> {
        Ok(self.held.borrow_mut().add(bytes as u64)?)
    }

    pub(in crate::rows) fn piece(&self) -> Result<&Arc<Piece>> {
        once(&self.piece, || self.closed.open(self.table()?, self.reading).map(Arc::new))
    }

    fn heads(&self) -> Result<&Arc<RowHeads>> {
        once(&self.heads, || match &self.piece()?.rows {
            Rows::Granule(granule) => Ok(granule.heads.clone()),
            Rows::Tail(batch) => {
                self.reading.cached(batch.id, Form::RowHeads, || Ok((batch.heads(), RowHeads::bytes(batch.len()))))
            }
        })
    }
}

/// The value of a cell, which `make` fills at the first call.
pub(in crate::rows) fn once<T>(cell: &OnceCell<T>, make: impl FnOnce() -> Result<T>) -> Result<&T> {
    if let Some(made) = cell.get() {
        return Ok(made);
    }
    let made = make()?;
    Ok(cell.get_or_init(|| made))
}
