//! Chooses the spans that stand for a large trace: the root, those of a filter, failed and long ones, and their ancestors.
use std::cmp::Reverse;
use std::collections::BTreeMap;

use hashbrown::HashSet;
use trine_store::model::intrinsic;
use trine_store::rows::Row;

use super::{LargeTrace, has_failed, int_in};
use crate::error::Result;
use crate::memory::Charge;
use crate::traceql::eval::Plan;
use crate::traceql::source::{Columns, SpanReader, lookup_bytes, stream_bytes};
use crate::traceql::wire::EncodedSpan;

/// Max spans that are chosen by their rank. A person reads no more.
const RANKED_MAX: usize = 10_000;
/// Max passes that look for ancestors. Most ancestors need none, because they last longer than their descendants.
const GENERATIONS_MAX: usize = 16;

type SpanId = [u8; 8];

/// The greatest ranks get into the part.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_root: bool,
    is_wanted: bool,
    has_failed: bool,
    duration_ns: i64,
    /// Start and log order. A parent seldom starts after its child.
    order: Reverse<(i64, u64)>,
}

struct Chosen {
    id: SpanId,
    parent: SpanId,
    /// Memory on the asking node.
    bytes: u64,
    span: EncodedSpan,
}

impl Chosen {
    fn copy(row: Row<'_>, reader: &mut SpanReader) -> Result<Self> {
        let span = reader.span(row, &Columns::All)?;
        let parent = span.parent_span_id().try_into().unwrap_or_default();
        let bytes = lookup_bytes(&span) + stream_bytes(row.stream().key());
        Ok(Self { id: row.span_id()?, parent, bytes, span: EncodedSpan::new(span) })
    }
}

impl LargeTrace<'_> {
    /// Returns a part with its charge. It takes a third of `bytes_max`, because a kept copy may send its part too.
    pub(crate) fn part(
        &self,
        filter: Option<&Plan>,
        bytes_max: u64,
        reader: &mut SpanReader,
    ) -> Result<(Vec<EncodedSpan>, Charge)> {
        let mut wanted: HashSet<SpanId> = HashSet::new();
        if let Some(plan) = filter {
            self.each_batch(plan, reader, &mut |batch, matches| {
                let room = RANKED_MAX - wanted.len();
                wanted.extend(matches.into_iter().take(room).filter_map(|at| SpanId::try_from(batch.span_id(at)).ok()));
                Ok(())
            })?;
        }
        let (mut chosen, mut held) = self.best(&wanted, bytes_max / 6, reader)?;
        // The ids that are chosen or were looked for. Zeros are the parent of a root.
        let mut known: HashSet<SpanId> = chosen.iter().map(|one| one.id).chain([[0; 8]]).collect();
        for _ in 0..GENERATIONS_MAX {
            let missing: HashSet<SpanId> = chosen.iter().map(|one| one.parent).filter(|id| known.insert(*id)).collect();
            if missing.is_empty() {
                break;
            }
            self.each_row(&mut |row| {
                if held.bytes() < bytes_max / 3 && missing.contains(&row.span_id()?) {
                    let parent = Chosen::copy(row, reader)?;
                    held.add(parent.bytes)?;
                    chosen.push(parent);
                }
                Ok(())
            })?;
        }
        Ok((chosen.into_iter().map(|one| one.span).collect(), held))
    }

    /// The spans of the greatest ranks, best first. There is at least one.
    fn best(&self, wanted: &HashSet<SpanId>, bytes_max: u64, reader: &mut SpanReader) -> Result<(Vec<Chosen>, Charge)> {
        let root = self.root.as_ref().and_then(|root| SpanId::try_from(root.span_id()).ok());
        let mut best: BTreeMap<Rank, Chosen> = BTreeMap::new();
        let mut held = self.limits.memory.open();
        let mut dropped: Option<Rank> = None;
        let mut number = 0;
        self.each_row(&mut |row| {
            number += 1;
            let id = row.span_id()?;
            let rank = Rank {
                is_root: root == Some(id),
                is_wanted: wanted.contains(&id),
                has_failed: has_failed(row)?,
                duration_ns: int_in(row, intrinsic::DURATION_NS)?,
                order: Reverse((row.time_ns(), number)),
            };
            if Some(rank) > dropped {
                let span = Chosen::copy(row, reader)?;
                held.add(span.bytes)?;
                best.insert(rank, span);
            }
            while best.len() > RANKED_MAX || (best.len() > 1 && held.bytes() > bytes_max) {
                let Some((least, span)) = best.pop_first() else { break };
                held.sub(span.bytes);
                dropped = Some(least);
            }
            Ok(())
        })?;
        Ok((best.into_values().rev().collect(), held))
    }
}
