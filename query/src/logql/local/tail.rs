//! A tail beside the data: the lines that came to each shard behind the client's log position.
use std::sync::Arc;

use trine_store::rows::LogChunk;
use trine_store::shard::ShardView;

use super::Job;
use super::entries::Framer;
use super::hidden::Hidden;
use super::metadata::push_all;
use super::pace::LinePace;
use super::select::Selector;
use crate::error::Result;
use crate::logql::fragment::{Arrived, Reply, TailAsk};
use crate::logql::parser::parse_log;
use crate::logql::pipeline::{EntryLabels, Wanted, text_of};
use crate::memory::Charge;
use crate::stop::Stop;

pub(super) fn run(job: &mut Job<'_, '_>, ask: &TailAsk) -> Result<()> {
    let mut selector = None;
    for view in job.shards {
        let after = ask.positions.get(&view.shard).copied();
        let arrivals = &view.logs.arrivals;
        // A shard that a split has made since the last round goes on where the old one has left its slots.
        let from = after.or_else(|| view.share()?.born_at());
        let has_gap = from.is_none_or(|from| !arrivals.reach_back_to(from));
        let mut frame = Arrived { shard: view.shard, after, through: view.position, has_gap, entries: None };
        if from.is_some_and(|from| arrivals.has_news(job.tenant, from)) {
            // Most rounds find nothing new, and compile nothing.
            let selector = match &mut selector {
                Some(known) => known,
                none => none.insert(Selector::compile(&parse_log(&ask.query)?, Wanted::All)?),
            };
            frame = follow(job, (selector, ask.start_ns), view, frame)?;
        }
        if after.is_none_or(|after| after < view.position) {
            job.replies.send(Reply::Arrived(frame))?;
        }
    }
    Ok(())
}

/// Sends full frames, and returns the last one. A frame ends between two log entries.
fn follow(
    job: &mut Job<'_, '_>,
    (selector, start_ns): (&Selector, i64),
    view: &Arc<ShardView>,
    mut frame: Arrived,
) -> Result<Arrived> {
    let limits = job.replies.limits();
    let scan = selector.scan(job.tenant, (start_ns, i64::MAX), &limits.memory);
    let (chunks, positions) = view.logs.arrived_chunks(&scan)?;
    let hidden = Hidden::of(job.tenant, std::slice::from_ref(view), (start_ns, i64::MAX), limits)?;
    let (mut framer, mut labels, mut held) =
        (Framer::default(), EntryLabels::new(&limits.memory), limits.memory.open());
    for at in positions.partition_point(|position| Some(*position) <= frame.after)..positions.len() {
        limits.stop.check()?;
        evaluate((selector, &hidden), &chunks.chunk(at)?, &mut labels, (&mut framer, &mut held), &limits.stop)?;
        if framer.is_full() && positions.get(at + 1).is_some_and(|next| *next > positions[at]) {
            let full = Arrived { through: positions[at], entries: Some(framer.take()), ..frame.clone() };
            (frame.after, frame.has_gap) = (Some(full.through), false);
            job.replies.send(Reply::Arrived(full))?;
        }
    }
    Ok(Arrived { entries: Some(framer.take()), ..frame })
}

fn evaluate(
    (selector, hidden): (&Selector, &Hidden),
    chunk: &LogChunk<'_>,
    labels: &mut EntryLabels,
    (framer, held): (&mut Framer, &mut Charge),
    stop: &Stop,
) -> Result<()> {
    let mut mask = chunk.positions_in(i64::MIN, i64::MAX)?;
    selector.narrow(chunk, &mut mask, stop)?;
    chunk.drop_repeats(&mut mask)?;
    hidden.drop(0, chunk, &mut mask)?;
    let mut pace = LinePace::new(stop);
    for stretch in chunk.stretches() {
        let Some(stream) = chunk.stream(stretch).labels() else { continue };
        for position in mask.iter_in(stretch.positions.clone()) {
            let row = chunk.row(position)?;
            labels.begin_stream(stream);
            labels.begin_entry();
            push_all(row, labels)?;
            let mut line = text_of(row.body()?);
            pace.line(selector.pipeline.work_bytes(line.len()))?;
            if selector.pipeline.process(&mut line, labels, row.time_ns())? {
                let left = labels.changed_stream().unwrap_or_else(|| stream.clone());
                framer.push(left, labels.to_entry(row.time_ns(), &line), None);
                held.set(framer.bytes() as u64)?;
            }
        }
    }
    Ok(())
}
