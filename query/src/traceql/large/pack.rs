//! Packs a large trace for a query that needs its tree or groups of its spans.
use hashbrown::{HashMap, HashSet};
use trine_store::model::{Scope, Value, intrinsic};
use xxhash_rust::xxh3::xxh3_128;

use super::LargeTrace;
use crate::error::Result;
use crate::memory::Charge;
use crate::traceql::eval::Plan;
use crate::traceql::model::SpanRow;
use crate::traceql::source::{SpanReader, span_bytes, stream_bytes, too_large};
use crate::traceql::trace::{Packed, Trace};
use crate::traceql::wire::encode_attrs;

/// Memory of a packed span, with its place in the tree and in the tables that build the tree.
const PACKED_BYTES: u64 = 112;

impl LargeTrace<'_> {
    /// Returns the trace with the charge for evaluating it. Fails if that leaves no room for the answer.
    pub(super) fn pack(&self, plan: &Plan, reader: &mut SpanReader) -> Result<(Trace, Charge)> {
        let memory = &self.limits.memory;
        let bytes_max = memory.bytes_max().saturating_sub(memory.held_bytes()) / 16 * 15;
        let mut held = memory.open();
        let mut hold = |bytes: u64| -> Result<()> {
            if held.bytes().saturating_add(bytes) > bytes_max { Err(too_large(memory)) } else { Ok(held.add(bytes)?) }
        };
        hold(self.size.spans.saturating_mul(PACKED_BYTES + plan.span_bytes()))?;
        let mut packed = Vec::with_capacity(self.size.spans as usize);
        let mut shared: Vec<SpanRow> = Vec::new();
        let mut positions: HashMap<(u64, u128), usize> = HashMap::new();
        let mut streams: HashSet<u64> = HashSet::new();
        self.each_row(&mut |row| {
            let mut span = reader.span(row, &plan.columns)?;
            let mut own = take_own_values(&mut span);
            let stream = row.stream().hash();
            own.shared = *positions.entry((stream, xxh3_128(&encode_attrs(&span.attrs)))).or_insert(shared.len());
            if own.shared == shared.len() {
                hold(span_bytes(&span) + if streams.insert(stream) { stream_bytes(row.stream().key()) } else { 0 })?;
                span.attrs.shrink_to_fit();
                shared.push(span);
            }
            packed.push(own);
            Ok(())
        })?;
        Ok((Trace::of_packed(self.pieces.id, shared, packed, plan.needs, &self.limits.stop)?, held))
    }
}

fn take_own_values(span: &mut SpanRow) -> Packed {
    let own = Packed {
        id: span.span_id().try_into().unwrap_or_default(),
        parent: span.parent_span_id().try_into().unwrap_or_default(),
        time_ns: span.time_ns,
        duration_ns: span.duration_ns(),
        shared: 0,
    };
    span.attrs.retain(|attr| match (attr.scope, attr.key.as_str(), &attr.value) {
        (Scope::Intrinsic, intrinsic::SPAN_ID | intrinsic::PARENT_SPAN_ID, Value::Bytes(id)) => {
            id.len() != own.id.len()
        }
        (Scope::Intrinsic, intrinsic::DURATION_NS, _) => false,
        _ => true,
    });
    own
}
