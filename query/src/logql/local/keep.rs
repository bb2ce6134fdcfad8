//! Copies the lines of kept traces as they are stored. The ids travel as the set of a filter across signals.
use std::sync::Arc;

use trine_store::model::{Signal, slot_of_key};
use trine_store::rows::{LogChunk, LogChunks, Row, ValueRef};
use trine_store::shard::ShardView;

use super::hidden::Hidden;
use super::metadata::Metadata;
use super::pace::LinePace;
use super::rounds;
use super::select::Selector;
use crate::cold;
use crate::error::{Error, Result};
use crate::fragment::filter::{Filter, TRACE_ID_LABELS};
use crate::fragment::set::{Set, ValueSet};
use crate::fragment::{Fragment, FragmentLimits, Language, Sink};
use crate::keep::parts::Parts;
use crate::keep::{Found, LinesAsk, ids_in};
use crate::logql::ast::Expr;
use crate::logql::fragment::{Ask, encode_request};
use crate::logql::parser::{check_storable, parse, parse_log};
use crate::logql::pipeline::{EntryLabels, Wanted, text_of};
use crate::memory::Account;

/// The inner query of the filter. It only names the set, and never runs.
const KEPT: &str = "kept";

/// Fails unless the query can select the lines of kept traces.
pub fn check_kept_lines(query: &str) -> Result<()> {
    let Expr::Log(log) = parse(query)? else {
        let message = r#"a metric query names no lines; send a selector, such as {namespace="shop"}"#;
        return Err(Error::Parse { message: message.to_owned() });
    };
    log.refuse_filters("a keep rule")?;
    check_storable(query)?;
    Selector::compile(&log, Wanted::All).map(drop)
}

/// A fragment for the lines of some traces. Its frames are each a [`crate::keep::Frame`].
pub fn kept_lines_fragment(ask: LinesAsk, traces: &[Found], memory: &Account) -> Result<Fragment> {
    let mut ids = ValueSet::new(true, memory);
    traces.iter().try_for_each(|trace| ids.insert_id((u128::from(trace.id_high) << 64) | u128::from(trace.id_low)))?;
    let mut payload = encode_request(Ask::Keep(ask)).payload.to_vec();
    ids.encode(Filter::parse(Language::TraceQl, KEPT)?, &mut payload);
    Ok(Fragment { language: Language::LogQl, payload: payload.into() })
}

pub(super) fn run(
    ask: &LinesAsk,
    tenant: &str,
    shards: &[Arc<ShardView>],
    limits: &FragmentLimits,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let ids = limits.sets.get(&Filter::parse(Language::TraceQl, KEPT)?)?;
    let wanted = Wanted::Names { names: TRACE_ID_LABELS.map(str::to_owned).into(), line: false };
    let selector = Selector::compile(&parse_log(&ask.query)?, wanted)?;
    let with_cancellable = |view: &Arc<ShardView>| {
        let mut view = ShardView::clone(view);
        view.logs.hidden.tombstones = ask.target.binding(&view.logs.hidden.tombstones);
        Arc::new(view)
    };
    let (shards, range) = (Vec::from_iter(shards.iter().map(with_cancellable)), (ask.start_ns, ask.end_ns));
    let slices = rounds::slices(&shards, &selector.scan(tenant, range, &limits.memory))?;
    let search = Search { selector, ids, hidden: Hidden::of(tenant, &shards, range, limits)?, limits };
    let mut parts = Parts::new(Signal::Logs, &ask.target, &limits.memory, sink)?;
    for (shard, slice) in slices {
        search.copy_all(shard, &shards[shard].logs.log_chunks(&slice.scan)?, &mut parts)?;
    }
    parts.finish()
}

struct Search<'a> {
    selector: Selector,
    ids: Arc<Set>,
    hidden: Hidden,
    limits: &'a FragmentLimits,
}

impl Search<'_> {
    fn copy_all(&self, shard: usize, chunks: &LogChunks, parts: &mut Parts<'_, '_>) -> Result<()> {
        for chunk in cold::in_turn(chunks, |chunk| Ok(!self.selector.rules_out(chunk)?)) {
            self.limits.stop.check()?;
            let chunk = chunk?;
            if !chunk.stretches().is_empty() && chunk.may_have_needles()? {
                self.copy(shard, &chunk, parts)?;
            }
        }
        Ok(())
    }

    fn copy(&self, shard: usize, chunk: &LogChunk<'_>, parts: &mut Parts<'_, '_>) -> Result<()> {
        let mut mask = chunk.positions_in(i64::MIN, i64::MAX)?;
        self.selector.narrow(chunk, &mut mask, &self.limits.stop)?;
        if mask.is_empty() {
            return Ok(());
        }
        chunk.load_lines(&mask)?;
        self.hidden.drop(shard, chunk, &mut mask)?;
        let mut pace = LinePace::new(&self.limits.stop);
        let pipeline = &self.selector.pipeline;
        let (metadata, mut labels) = (Metadata::of(chunk, pipeline.wanted()), EntryLabels::new(&self.limits.memory));
        for stretch in chunk.stretches().iter().filter(|stretch| mask.count_in(stretch.positions.clone()) > 0) {
            let Some(stream) = chunk.stream(stretch).labels() else { continue };
            let slot = slot_of_key(parts.tenant, stream.as_bytes());
            let is_in_stream = stream.iter().any(|(_, value)| self.has_id(value.as_bytes()));
            labels.begin_stream(stream);
            for position in mask.iter_in(stretch.positions.clone()) {
                metadata.begin_entry(chunk, position, &mut labels)?;
                let row = chunk.row(position)?;
                let mut line = text_of(row.body()?);
                pace.line(pipeline.work_bytes(line.len()))?;
                if !pipeline.process(&mut line, &mut labels, row.time_ns())? {
                    continue;
                }
                // A stage may make such a label from a form that `ids_in` does not know.
                let mut named = TRACE_ID_LABELS.iter().filter_map(|name| labels.get(name));
                if is_in_stream || named.any(|value| self.ids.contains(value)) || self.is_in_row(row)? {
                    parts.push(slot, row)?;
                }
            }
        }
        Ok(())
    }

    /// Whether the stored text or the metadata of a line has one of the ids.
    fn is_in_row(&self, row: Row<'_>) -> Result<bool> {
        let mut is_found = self.has_id(row.body()?);
        row.for_each_attr(&mut |attr| {
            is_found |= match attr.value {
                ValueRef::Str(text) => self.has_id(text.as_bytes()),
                ValueRef::Nested(_, encoded) => self.has_id(encoded),
                ValueRef::Bytes(bytes) => {
                    <[u8; 16]>::try_from(bytes).is_ok_and(|id| self.ids.contains_id(u128::from_be_bytes(id)))
                }
                _ => false,
            };
        })?;
        Ok(is_found)
    }

    fn has_id(&self, text: &[u8]) -> bool {
        ids_in(text).any(|id| self.ids.contains_id(id))
    }
}
