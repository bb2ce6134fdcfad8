//! A chunk of log lines as one thread of a query reads it.
use std::sync::Arc;

use super::chunks::{Layout, LogChunks, Stretch};
use crate::model::{Scope, ValueType};
use crate::rows::column::Column;
use crate::rows::columns::{Chunk, Mask};
use crate::rows::error::Result;
use crate::rows::granule::Granule;
use crate::rows::needles::Needles;
use crate::rows::piece::{ClosedPiece, Rows};
use crate::rows::row::Row;
use crate::rows::scan::{AttrCondition, AttrTest, overlaps};
use crate::rows::stream::StreamInfo;
use crate::rows::templates::Templates;
use crate::rows::words::may_be_in_slices;

/// Lines by stream and time. Masks have a bit for each position. Times, lines and metadata are read at their first use.
#[derive(Debug)]
pub struct LogChunk<'a> {
    pub(super) all: &'a LogChunks,
    pub(super) at: usize,
    pub(super) chunk: Chunk<'a>,
    pub(super) layout: &'a Layout,
}

impl<'a> LogChunk<'a> {
    /// The stretches of the scan's streams that overlap its range.
    pub fn stretches(&self) -> &'a [Stretch] {
        &self.layout.stretches
    }

    pub fn stream(&self, stretch: &Stretch) -> &'a Arc<StreamInfo> {
        self.all.stream(stretch)
    }

    /// A number that rises with the arrival of the shard's lines of one stream and time.
    pub fn arrival(&self, position: u32) -> u64 {
        self.all.listed[self.at].rows_before + u64::from(position)
    }

    /// Whether a line may have the scan's needles, by the filter of its words.
    pub fn may_have_needles(&self) -> Result<bool> {
        self.may_have(&self.all.scan.needles)
    }

    /// The same for other needles.
    pub fn may_have(&self, needles: &Needles) -> Result<bool> {
        if let Some(granule) = self.sealed() {
            return granule.may_have_needles(needles, self.chunk.reading);
        }
        // A tail batch is listed even if it has no stream of the scan.
        let words = if needles.has_words() && !self.stretches().is_empty() { self.fresh_words()? } else { None };
        words.map_or(Ok(true), |words| needles.may_be_in_words(&|key| Ok(may_be_in_slices(&words.slices, key))))
    }

    /// The granule, if the lines lie in a block.
    pub(super) fn sealed(&self) -> Option<&Granule> {
        match &self.chunk.closed {
            ClosedPiece::Granule(granule) if granule.demand.is_none() => Some(granule),
            _ => None,
        }
    }

    /// Lines of the scan that lie in `min_ns <= t < max_ns`, too. Reads times only where the range cuts a stretch.
    pub fn positions_in(&self, min_ns: i64, max_ns: i64) -> Result<Mask> {
        let (min_ns, max_ns) = (min_ns.max(self.all.scan.min_ns), max_ns.min(self.all.scan.max_ns));
        let contains = |time_ns: i64| overlaps((time_ns, time_ns), min_ns, max_ns);
        let mut mask = Mask::none(self.chunk.rows());
        for stretch in self.stretches().iter().filter(|s| overlaps((s.first_ns, s.last_ns), min_ns, max_ns)) {
            let mut positions = stretch.positions.clone();
            if !contains(stretch.first_ns) || !contains(stretch.last_ns) {
                let times = self.times_of(stretch)?;
                positions.end = positions.start + times.partition_point(|t| *t < min_ns || contains(*t)) as u32;
                positions.start += times.partition_point(|t| *t < min_ns) as u32;
            }
            let stream = self.stream(stretch);
            match self.all.share_of(self.at) {
                Some((share, made_at)) if share.is_spread(stream.hash()) => {
                    let times = self.times()?;
                    let own = positions.filter(|at| share.keeps_line(made_at, stream.hash(), times[*at as usize]));
                    own.for_each(|position| mask.insert(position));
                }
                Some((share, made_at)) if !share.keeps(made_at, stream.slot()) => {}
                _ => mask.insert_range(positions),
            }
        }
        Ok(mask)
    }

    /// The time at each position, in ns.
    pub fn times(&self) -> Result<&[i64]> {
        match &self.layout.sorted {
            Some((sorted, _)) => Ok(&sorted.times),
            None => self.chunk.times(),
        }
    }

    pub fn times_of(&self, stretch: &Stretch) -> Result<&[i64]> {
        Ok(&self.times()?[stretch.positions.start as usize..stretch.positions.end as usize])
    }

    /// The line at a position, with its metadata.
    #[inline]
    pub fn row(&self, position: u32) -> Result<Row<'_>> {
        self.chunk.row(self.row_number(position))
    }

    /// The templates of the lines, by position. They exist only where they pay, and not in blocks of version 1.
    pub fn templates(&self) -> Result<Option<Arc<Templates>>> {
        let templates = match self.sealed() {
            Some(granule) => granule.templates(self.chunk.reading)?,
            None => self.fresh_words()?.and_then(|words| words.templates.clone()),
        };
        self.chunk.hold(templates.as_ref().map_or(0, |templates| templates.memory_bytes()))?;
        Ok(templates)
    }

    /// Decodes the lines that the caller may read from here on. Reading another one decodes all lines.
    pub fn load_lines(&self, mask: &Mask) -> Result<()> {
        if let Rows::Granule(granule) = &self.chunk.piece()?.rows {
            granule.bodies_of(mask)?;
        }
        Ok(())
    }

    /// Keeps the lines that pass a test. Equal lines may be tested only once.
    pub fn retain_lines(&self, mask: &mut Mask, mut passes: impl FnMut(&[u8]) -> bool) -> Result<()> {
        if mask.is_empty() {
            return Ok(());
        }
        match &self.chunk.piece()?.rows {
            Rows::Tail(batch) => mask.retain(|position| passes(batch.body(self.row_number(position)))),
            Rows::Granule(granule) => match granule.bodies_of(mask)? {
                Column::Dict(lines, ids) => {
                    mask.retain_by_id(ids, lines.len() as u32, |id| passes(lines.get(id as usize).unwrap_or_default()));
                }
                lines => mask.retain(|position| passes(lines.blob(position as usize).unwrap_or_default())),
            },
        }
        Ok(())
    }

    /// Keys and types of the structured metadata, sorted.
    pub fn metadata_columns(&self) -> Vec<(&'a str, ValueType)> {
        let mut columns: Vec<_> = match &self.all.listed[self.at].piece {
            ClosedPiece::Granule(granule) => {
                let of_lines = granule.meta.columns.iter().filter(|c| c.scope == Scope::Record);
                of_lines.map(|c| (c.key.as_str(), c.value_type)).collect()
            }
            ClosedPiece::Tail(batch) => {
                let all = batch.shapes().iter().flat_map(|shape| shape.iter());
                all.filter(|c| c.scope == Scope::Record).map(|c| (c.key.as_str(), c.value_type)).collect()
            }
        };
        columns.sort_unstable();
        columns.dedup();
        columns
    }

    /// An id for each position, and a number above all ids. Lines with one id have the same value for the key.
    pub fn metadata_ids(&self, key: &str) -> Result<(Vec<u32>, u32)> {
        let values = self.chunk.values(Scope::Record, key)?;
        let ids = match &self.layout.sorted {
            Some((sorted, _)) => sorted.rows.iter().map(|row| values.ids()[*row as usize]).collect(),
            None => values.ids().to_vec(),
        };
        Ok((ids, values.count()))
    }

    /// Keeps the lines that have one of these texts for a key whose values are all texts.
    pub fn retain_metadata(&self, mask: &mut Mask, key: &str, texts: &[String]) -> Result<()> {
        let test = AttrTest::StrIn(texts.to_vec());
        let condition = AttrCondition { scope: Some(Scope::Record), key: key.to_owned(), test: test.clone() };
        if !self.chunk.may_satisfy(&[vec![condition]])? {
            mask.clear();
            return Ok(());
        }
        let mut rows = Mask::all(self.chunk.rows());
        self.chunk.values(Scope::Record, key)?.narrow(&test, &mut rows);
        mask.retain(|position| rows.contains(self.row_number(position)));
        Ok(())
    }

    /// The cache of answers, and the charge of the chunk.
    pub fn columns(&self) -> &Chunk<'a> {
        &self.chunk
    }

    #[inline]
    fn row_number(&self, position: u32) -> u32 {
        self.layout.sorted.as_ref().map_or(position, |(sorted, _)| sorted.rows[position as usize])
    }
}
