//! The slots of a part's facts, and a part cut by the shards that have these slots now.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::{
    MetricRecord, MetricsBody, MetricsPartBuilder, PartRef, Remainder, RowRef, RowsBody, RowsPartBuilder, ShapeColumn,
};
use crate::codec::{self, Reader};
use crate::model::{
    NotFinal, Scope, Signal, Slot, Spreads, Value, intrinsic, slot_of_hash, slot_of_key, slot_of_trace,
};
use crate::slots::SlotRange;

/// Failure to find the slots of a part.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PlaceError {
    #[error(transparent)]
    Invalid(#[from] codec::Error),
    #[error(transparent)]
    NotFinal(#[from] NotFinal),
}

/// A piece on its way: its builder, and the new position of each old definition that it uses.
struct Piece<B> {
    builder: B,
    numbers: BTreeMap<u32, u32>,
    positions: Vec<u32>,
}

impl<B> Piece<B> {
    fn new(builder: B) -> Self {
        Self { builder, numbers: BTreeMap::new(), positions: Vec::new() }
    }

    fn number(&mut self, old: u32, define: impl FnOnce(&mut B) -> u32) -> u32 {
        match self.numbers.entry(old) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(place) => {
                self.positions.push(old);
                *place.insert(define(&mut self.builder))
            }
        }
    }
}

impl PartRef<'_> {
    /// Whether every fact has one of these slots.
    pub fn is_within(&self, slots: SlotRange, spreads: &Spreads) -> Result<bool, PlaceError> {
        if self.signal == Signal::Metrics {
            let mut records = MetricsBody::new(self.body, self.defs.len() as u32);
            while let Some(record) = records.next_record()? {
                if !slots.contains(self.slot_of_record(&record)) {
                    return Ok(false);
                }
            }
            return Ok(true);
        }
        let mut rows = RowsBody::new(self.body, self.defs.len() as u32)?;
        while let Some(row) = rows.next_row()? {
            if !slots.contains(self.slot_of_row(&row, &rows.shapes[row.shape as usize], spreads)?) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The shard of a part of lines or spans, if one has them all. That costs far less than [`Self::divide`].
    pub fn shard_of_rows(&self, spreads: &Spreads, shard_of: impl Fn(Slot) -> u32) -> Result<Option<u32>, PlaceError> {
        let (mut rows, mut first) = (RowsBody::new(self.body, self.defs.len() as u32)?, None);
        while let Some(row) = rows.next_row()? {
            let shard = shard_of(self.slot_of_row(&row, &rows.shapes[row.shape as usize], spreads)?);
            if *first.get_or_insert(shard) != shard {
                return Ok(None);
            }
        }
        Ok(first)
    }

    /// Makes one part for each shard that has facts of this one. Equal parts give equal pieces.
    pub fn divide(
        &self,
        spreads: &Spreads,
        shard_of: impl Fn(Slot) -> u32,
    ) -> Result<Vec<(u32, Remainder)>, PlaceError> {
        match self.signal {
            Signal::Metrics => Ok(self.divide_metrics(shard_of)?),
            Signal::Logs | Signal::Traces => self.divide_rows(spreads, shard_of),
        }
    }

    fn slot_of_record(&self, record: &MetricRecord<'_>) -> Slot {
        match record {
            MetricRecord::Floats { series, .. } | MetricRecord::Blob { series, .. } => {
                slot_of_hash(self.defs[*series as usize].hash)
            }
            MetricRecord::Metadata { family, .. } => slot_of_key(self.tenant, family.as_bytes()),
        }
    }

    fn slot_of_row(&self, row: &RowRef<'_>, shape: &[ShapeColumn], spreads: &Spreads) -> Result<Slot, PlaceError> {
        if self.signal == Signal::Logs {
            return Ok(spreads.place(self.defs[row.stream as usize].hash, row.time_ns)?);
        }
        Ok(slot_of_trace(self.tenant, &trace_id(row, shape)?))
    }

    fn divide_metrics(&self, shard_of: impl Fn(Slot) -> u32) -> Result<Vec<(u32, Remainder)>, codec::Error> {
        let mut pieces = BTreeMap::new();
        let mut records = MetricsBody::new(self.body, self.defs.len() as u32);
        let mut floats = Vec::new();
        while let Some(record) = records.next_record()? {
            let new = || Piece::new(MetricsPartBuilder::new(self.tenant).with_origin(self.digest));
            let piece = pieces.entry(shard_of(self.slot_of_record(&record))).or_insert_with(new);
            let mut number = |series: u32| {
                let def = &self.defs[series as usize];
                piece.number(series, |builder| builder.series(def.hash, def.key))
            };
            match record {
                MetricRecord::Floats { series, samples } => {
                    let series = number(series);
                    floats.clear();
                    floats.extend(samples);
                    piece.builder.floats(series, floats.iter().copied());
                }
                MetricRecord::Blob { series, kind, time_ms, payload } => {
                    let series = number(series);
                    piece.builder.blob(series, kind, time_ms, payload);
                }
                MetricRecord::Metadata { family, metric_type, help, unit } => {
                    piece.builder.metadata(family, metric_type, help, unit);
                }
            }
        }
        let finish = |Piece { builder, positions, .. }: Piece<MetricsPartBuilder>| Remainder {
            part: builder.finish(),
            positions,
        };
        Ok(pieces.into_iter().map(|(shard, piece)| (shard, finish(piece))).collect())
    }

    fn divide_rows(
        &self,
        spreads: &Spreads,
        shard_of: impl Fn(Slot) -> u32,
    ) -> Result<Vec<(u32, Remainder)>, PlaceError> {
        let mut pieces = BTreeMap::new();
        let mut rows = RowsBody::new(self.body, self.defs.len() as u32)?;
        while let Some(row) = rows.next_row()? {
            let shape = &rows.shapes[row.shape as usize];
            let piece = pieces.entry(shard_of(self.slot_of_row(&row, shape, spreads)?)).or_insert_with(|| {
                let mut builder = RowsPartBuilder::new(self.signal, self.tenant).with_origin(self.digest);
                builder.assign_time(self.assigned_ns);
                Piece::new(builder)
            });
            let def = &self.defs[row.stream as usize];
            let stream = piece.number(row.stream, |builder| builder.stream(def.hash, def.key));
            let attrs = row.attrs(shape)?;
            let columns = attrs.iter().map(|attr| (attr.scope, attr.key.as_str(), &attr.value));
            piece.builder.row(stream, row.time_ns, row.body, columns);
        }
        let finish =
            |Piece { builder, positions, .. }: Piece<RowsPartBuilder>| Remainder { part: builder.finish(), positions };
        Ok(pieces.into_iter().map(|(shard, piece)| (shard, finish(piece))).collect())
    }
}

/// The trace id of a span; zeros if it has none of 16 bytes.
fn trace_id(row: &RowRef<'_>, shape: &[ShapeColumn]) -> Result<[u8; 16], codec::Error> {
    let mut r = Reader::new(row.values);
    for column in shape {
        if column.scope == Scope::Intrinsic && column.key == intrinsic::TRACE_ID {
            return Ok(r.bytes("trace id").ok().and_then(|id| id.try_into().ok()).unwrap_or_default());
        }
        Value::skip(&mut r, column.value_type)?;
    }
    Ok([0; 16])
}
