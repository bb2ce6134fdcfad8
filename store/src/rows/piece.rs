//! A piece that a reader has opened: a tail batch or a granule, with the stream table its references point into.
use std::sync::Arc;

use super::block::Section;
use super::error::{Error, Result, decoding};
use super::granule::{Granule, OpenGranule};
use super::reading::Reading;
use super::row::{AttrRef, ValueRef};
use super::stream::{StreamInfo, StreamRef};
use super::stream_table::StreamTable;
use super::tail::TailBatch;
use crate::memory::Charge;
use crate::model::Scope;

/// A piece that has not been opened yet.
#[derive(Clone, Debug)]
pub(crate) enum ClosedPiece {
    Tail(Arc<TailBatch>),
    Granule(Arc<Granule>),
}

/// The pieces of one tenant in a block or in a head, or in one run or the tail of a head, oldest first. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) streams: Arc<StreamTable>,
    pub(crate) pieces: Arc<[ClosedPiece]>,
    /// The section of a block that the pieces were read from.
    pub(crate) section: Option<Section>,
    /// Log index of the entry that made the block; the greatest number for a head.
    pub(crate) made_at: u64,
}

impl Source {
    pub(crate) fn new(streams: Arc<StreamTable>, pieces: Vec<ClosedPiece>) -> Self {
        Self { streams, pieces: pieces.into(), section: None, made_at: u64::MAX }
    }

    /// Earliest and latest time of a row.
    pub(crate) fn times(&self) -> (i64, i64) {
        let times = self.pieces.iter().map(ClosedPiece::times);
        times.fold((i64::MAX, i64::MIN), |all, one| (all.0.min(one.0), all.1.max(one.1)))
    }
}

/// The facts by which a reader chooses a piece, before it has the piece's directory entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outline {
    /// Names the piece in the cache.
    pub(crate) id: u64,
    pub(crate) rows: u32,
    pub(crate) min_ns: i64,
    pub(crate) max_ns: i64,
    /// No span ends later.
    pub(crate) end_ns: i64,
    /// Least and greatest stream of a stored granule.
    pub(crate) streams: (u32, u32),
    /// No trace has a lower id.
    pub(crate) min_id: [u8; 16],
    pub(crate) is_tail: bool,
}

impl Outline {
    /// Earliest and latest time.
    pub(crate) fn times(&self) -> (i64, i64) {
        (self.min_ns, self.max_ns)
    }

    /// Earliest time, and a time at which all spans have ended.
    pub(crate) fn extent(&self) -> (i64, i64) {
        (self.min_ns, self.end_ns)
    }
}

#[derive(Debug)]
pub(crate) enum Rows {
    Tail(Arc<TailBatch>),
    Granule(Box<OpenGranule>),
}

/// Opened rows; positions are `0..len`.
#[derive(Debug)]
pub(crate) struct Piece {
    pub(crate) rows: Rows,
    streams: Arc<StreamTable>,
    /// The order that a merge keeps of the rows; a granule's columns have a charge of their own.
    _held: Charge,
}

/// Bytes that a merge keeps for the order of one row.
const ROW_ORDER_BYTES: u64 = 32;

impl ClosedPiece {
    /// Reads what every row needs: times and streams.
    pub(crate) fn open(&self, streams: &Arc<StreamTable>, reading: &Arc<Reading>) -> Result<Piece> {
        let rows = match self {
            Self::Tail(batch) => Rows::Tail(batch.clone()),
            Self::Granule(granule) => {
                if granule.meta.spans.iter().any(|s| s.stream >= streams.len()) {
                    return Err(Error::Mismatch { region: "granule streams" });
                }
                Rows::Granule(Box::new(OpenGranule::open(granule.clone(), reading.clone())?))
            }
        };
        let mut piece = Piece { rows, streams: streams.clone(), _held: reading.memory.open() };
        piece._held.add(piece.len() as u64 * ROW_ORDER_BYTES)?;
        Ok(piece)
    }

    /// Names the piece in the cache.
    pub(crate) fn id(&self) -> u64 {
        match self {
            Self::Tail(batch) => batch.id,
            Self::Granule(granule) => granule.id,
        }
    }

    pub(crate) fn rows(&self) -> u32 {
        match self {
            Self::Tail(batch) => batch.len() as u32,
            Self::Granule(granule) => granule.meta.rows,
        }
    }

    pub(crate) fn outline(&self) -> Outline {
        let (min_ns, max_ns) = self.times();
        let outline = Outline { id: self.id(), rows: self.rows(), min_ns, max_ns, ..Outline::default() };
        match self {
            Self::Tail(batch) => Outline { end_ns: batch.end_ns, is_tail: true, ..outline },
            Self::Granule(granule) => Outline { end_ns: granule.end_ns, min_id: granule.meta.min_id, ..outline },
        }
    }

    /// Earliest and latest time.
    pub(crate) fn times(&self) -> (i64, i64) {
        match self {
            Self::Tail(batch) => (batch.min_ns, batch.max_ns),
            Self::Granule(granule) => (granule.meta.min_ns, granule.meta.max_ns),
        }
    }
}

impl Piece {
    /// Replaces the table with one that has other streams of the same source.
    pub(crate) fn with_streams(self, streams: Arc<StreamTable>) -> Self {
        Self { streams, ..self }
    }

    pub(crate) fn len(&self) -> usize {
        match &self.rows {
            Rows::Tail(batch) => batch.len(),
            Rows::Granule(granule) => granule.len(),
        }
    }

    /// A granule is sorted and free of repeated rows; a tail batch is neither.
    pub(crate) fn is_sorted(&self) -> bool {
        matches!(self.rows, Rows::Granule(_))
    }

    pub(crate) fn stream_ref(&self, row: u32) -> u32 {
        match &self.rows {
            Rows::Tail(batch) => batch.stream_ref(row),
            Rows::Granule(granule) => granule.stream_ref(row),
        }
    }

    /// Id of the piece and reference of the row's stream. Rows that agree in both have the same stream.
    #[inline]
    pub(crate) fn stream_id(&self, row: u32) -> (u64, u32) {
        match &self.rows {
            Rows::Tail(batch) => (batch.id, batch.stream_ref(row)),
            Rows::Granule(granule) => (granule.granule.id, granule.stream_ref(row)),
        }
    }

    pub(crate) fn stream(&self, row: u32) -> &Arc<StreamInfo> {
        self.streams
            .get(StreamRef(self.stream_ref(row)))
            .expect("readers look only at rows of the streams that they have selected")
    }

    /// Rows and body bytes of the stream of a log line, where the directory has them.
    pub(crate) fn stream_size(&self, row: u32) -> Option<(u32, u64)> {
        let Rows::Granule(granule) = &self.rows else { return None };
        let span = &granule.granule.meta.spans[granule.heads.places[row as usize] as usize];
        Some((span.rows, span.body_bytes))
    }

    /// Log index of the entry that made the piece's block; the greatest number in a head.
    pub(crate) fn made_at(&self) -> u64 {
        match &self.rows {
            Rows::Tail(_) => u64::MAX,
            Rows::Granule(granule) => granule.granule.made_at,
        }
    }

    pub(crate) fn time_ns(&self, row: u32) -> i64 {
        match &self.rows {
            Rows::Tail(batch) => batch.time_ns(row),
            Rows::Granule(granule) => granule.time_ns(row),
        }
    }

    pub(crate) fn body(&self, row: u32) -> Result<&[u8]> {
        match &self.rows {
            Rows::Tail(batch) => Ok(batch.body(row)),
            Rows::Granule(granule) => granule.body(row),
        }
    }

    pub(crate) fn trace_id(&self, row: u32) -> Result<[u8; 16]> {
        match &self.rows {
            Rows::Tail(batch) => Ok(batch.trace_id(row)),
            Rows::Granule(granule) => granule.trace_id(row),
        }
    }

    pub(crate) fn for_each_attr<'a>(&'a self, row: u32, each: &mut dyn FnMut(AttrRef<'a>)) -> Result<()> {
        match &self.rows {
            Rows::Tail(batch) => batch
                .walk_attrs(row, &mut |attr| {
                    each(attr);
                    true
                })
                .map_err(decoding("tail row")),
            Rows::Granule(granule) => granule.for_each_attr(row, each),
        }
    }

    /// The same for attributes that are wanted.
    pub(crate) fn for_each_attr_of<'a>(
        &'a self,
        row: u32,
        is_wanted: &dyn Fn(Scope, &str) -> bool,
        each: &mut dyn FnMut(AttrRef<'a>),
    ) -> Result<()> {
        match &self.rows {
            Rows::Tail(_) => self.for_each_attr(row, &mut |attr| {
                if is_wanted(attr.scope, attr.key) {
                    each(attr);
                }
            }),
            Rows::Granule(granule) => granule.for_each_attr_of(row, is_wanted, each),
        }
    }

    /// Id of the piece and number of the row's shape. Rows that agree in both have the same attributes.
    pub(crate) fn shape_id(&self, row: u32) -> Result<(u64, u32)> {
        Ok(match &self.rows {
            Rows::Tail(batch) => (batch.id, batch.shape_number(row)),
            Rows::Granule(granule) => (granule.granule.id, granule.shapes()?.ids[row as usize]),
        })
    }

    /// Calls `each` for the row's values in their order. Strings come as bytes, and arrays and maps may.
    #[inline]
    pub(crate) fn for_each_raw_value(&self, row: u32, each: impl FnMut(ValueRef<'_>)) -> Result<()> {
        match &self.rows {
            Rows::Tail(batch) => batch.for_each_raw_value(row, each).map_err(decoding("tail row")),
            Rows::Granule(granule) => granule.for_each_raw_value(row, each),
        }
    }

    pub(crate) fn attr<'a>(&'a self, row: u32, scope: Scope, key: &str) -> Result<Option<ValueRef<'a>>> {
        match &self.rows {
            Rows::Tail(batch) => {
                let mut found = None;
                let mut each = |attr: AttrRef<'a>| {
                    if attr.scope == scope && attr.key == key {
                        found = Some(attr.value);
                    }
                    found.is_none()
                };
                batch.walk_attrs(row, &mut each).map_err(decoding("tail row"))?;
                Ok(found)
            }
            Rows::Granule(granule) => granule.attr(row, scope, key),
        }
    }
}
