//! Calls about streams: names, values, label sets, totals, volumes.
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use trine_store::index::Matcher;
use trine_store::model::Labels;
use trine_store::rows::{RowScan, Slice, StreamStats};

use super::Job;
use super::hidden::Hidden;
use super::rounds::slices;
use super::select::scan_of;
use crate::error::{Error, Result};
use crate::logql::fragment::{
    FRAME_BYTES, LabelSets, Reply, Stats, StatsAsk, StreamsAsk, Texts, VolumeAsk, VolumePart, Volumes, WANT_LABEL_SETS,
    WANT_NAMES, WANT_VALUES,
};
use crate::logql::parser::parse_selector;
use crate::memory::{Charge, text_bytes};

/// Bytes of a stream while the streams of a selection are looked for: its number, its sizes, its place in the answer.
const STREAM_BYTES: u64 = 96;
/// Bytes of a name, a value or a label set in a set of them, besides its text.
const ITEM_BYTES: u64 = 56;
/// What a group weighs besides its texts.
const GROUP_BYTES: u64 = 64;

impl Job<'_, '_> {
    fn selector(&self, text: &str) -> Result<Vec<Matcher>> {
        self.replies.limits().sets.bind(parse_selector(text)?)
    }
}

pub(super) fn run(job: &mut Job<'_, '_>, ask: &StreamsAsk) -> Result<()> {
    let mut sets: Vec<Vec<Matcher>> = ask.selectors.iter().map(|s| job.selector(s)).collect::<Result<_>>()?;
    if sets.is_empty() {
        sets.push(Vec::new());
    }
    if ![WANT_NAMES, WANT_VALUES, WANT_LABEL_SETS].contains(&ask.want) {
        return Err(Error::Unsupported { what: format!("LogQL request for {} of streams", ask.want) });
    }
    let memory = job.replies.memory();
    let (mut found, mut held) = (BTreeSet::<Vec<u8>>::new(), memory.open());
    let mut add = |bytes: &[u8]| -> Result<()> {
        if !found.contains(bytes) {
            held.add(bytes.len() as u64 + ITEM_BYTES)?;
            found.insert(bytes.to_vec());
        }
        Ok(())
    };
    let range = (ask.start_ns, ask.end_ns);
    let hidden = Hidden::of(job.tenant, job.shards, range, job.replies.limits())?;
    for matchers in &sets {
        for (number, Slice { scan, .. }) in slices(job.shards, &scan_of(job.tenant, matchers, range, memory))? {
            job.replies.limits().stop.check()?;
            let shard = &job.shards[number];
            let _looked_for = memory.charge(shard.logs.streams_max(&scan)? * STREAM_BYTES)?;
            let streams = match hidden.is_empty() {
                true => shard.logs.streams(&scan)?,
                false => hidden.measure((number, shard), &scan)?.0.into_iter().map(|s| s.stream).collect(),
            };
            for labels in streams.iter().filter_map(|stream| stream.labels()) {
                match ask.want {
                    WANT_NAMES => labels.iter_bytes().try_for_each(|(name, _)| add(name))?,
                    WANT_VALUES => labels.get(&ask.name).map_or(Ok(()), |value| add(value.as_bytes()))?,
                    _ => add(labels.as_bytes())?,
                }
            }
        }
    }
    let mut found = found.into_iter().peekable();
    loop {
        let mut bytes = 0;
        let frame =
            std::iter::from_fn(|| found.next_if(|_| bytes < FRAME_BYTES).inspect(|item| bytes += item.len() + 4));
        let reply = match ask.want {
            WANT_LABEL_SETS => Reply::LabelSets(LabelSets { sets: frame.map(Bytes::from).collect() }),
            _ => Reply::Texts(Texts { texts: frame.map(|text| String::from_utf8_lossy(&text).into_owned()).collect() }),
        };
        // On one node, the asker pays for the frame from the same account.
        held.sub(bytes as u64);
        job.replies.send(reply)?;
        if found.peek().is_none() {
            return Ok(());
        }
    }
}

pub(super) fn stats(job: &mut Job<'_, '_>, ask: &StatsAsk) -> Result<()> {
    let matchers = job.selector(&ask.selector)?;
    let hidden = Hidden::of(job.tenant, job.shards, (ask.start_ns, ask.end_ns), job.replies.limits())?;
    let scan = scan_of(job.tenant, &matchers, (ask.start_ns, ask.end_ns), job.replies.memory());
    for (number, slice) in slices(job.shards, &scan)? {
        let (streams, chunks, _held) = measure(job, (&hidden, number), &slice.scan)?;
        let bytes = streams.iter().map(|stream| stream.body_bytes).sum();
        let mut totals = Stats { chunks, bytes, entries: streams.iter().map(|s| s.rows).sum(), ..Stats::default() };
        // The totals once, with the first of the hashes.
        let mut frames = streams.chunks(FRAME_BYTES / HASH_BYTES);
        loop {
            let hashes = frames.next().unwrap_or_default().iter().map(|measured| measured.stream.hash()).collect();
            job.replies.send(Reply::Stats(Stats { hashes, ..std::mem::take(&mut totals) }))?;
            if frames.len() == 0 {
                break;
            }
        }
    }
    Ok(())
}

/// What a stream's hash weighs in a frame.
const HASH_BYTES: usize = 8;

/// Sizes of the streams with lines of a scan, the number of chunks that may hold these lines, and the charge for the sizes.
fn measure(
    job: &Job<'_, '_>,
    (hidden, number): (&Hidden, usize),
    scan: &RowScan,
) -> Result<(Vec<StreamStats>, u64, Charge)> {
    let limits = job.replies.limits();
    limits.stop.check()?;
    let shard = &job.shards[number];
    let held = limits.memory.charge(shard.logs.streams_max(scan)? * STREAM_BYTES)?;
    if !hidden.is_empty() {
        let (streams, chunks_count) = hidden.measure((number, shard), scan)?;
        return Ok((streams, chunks_count, held));
    }
    let mut measured = shard.logs.measure_streams(scan)?;
    while measured.step()? {
        limits.stop.check()?;
    }
    let (streams, chunks_count) = measured.finish()?;
    Ok((streams, chunks_count, held))
}

pub(super) fn volume(job: &mut Job<'_, '_>, ask: &VolumeAsk) -> Result<()> {
    let matchers = job.selector(&ask.selector)?;
    let mut groups: BTreeMap<Vec<String>, u64> = BTreeMap::new();
    let memory = job.replies.memory();
    let mut held = memory.open();
    let mut add = |key: Vec<String>, bytes: u64| -> Result<()> {
        match groups.get_mut(&key) {
            Some(sum) => *sum += bytes,
            None => {
                held.add(key.iter().map(|text| text_bytes(text)).sum::<u64>() + GROUP_BYTES)?;
                groups.insert(key, bytes);
            }
        }
        Ok(())
    };
    let hidden = Hidden::of(job.tenant, job.shards, (ask.start_ns, ask.end_ns), job.replies.limits())?;
    let scan = scan_of(job.tenant, &matchers, (ask.start_ns, ask.end_ns), memory);
    for (number, slice) in slices(job.shards, &scan)? {
        let (streams, _, _held) = measure(job, (&hidden, number), &slice.scan)?;
        for measured in streams {
            let labels = measured.stream.labels().into_iter().flat_map(Labels::iter);
            let picked = labels.filter(|(n, _)| ask.groups_by(n, &matchers));
            if ask.by_label {
                for (name, _) in picked {
                    add(vec![name.to_owned(), String::new()], measured.body_bytes)?;
                }
            } else {
                let key: Vec<String> = picked.flat_map(|(n, v)| [n.to_owned(), v.to_owned()]).collect();
                if !key.is_empty() || !ask.target_labels.is_empty() {
                    add(key, measured.body_bytes)?;
                }
            }
        }
    }
    let mut frame = Volumes::default();
    let mut frame_bytes = 0;
    for (labels, bytes) in groups {
        frame_bytes += labels.iter().map(|t| t.len() + 2).sum::<usize>() + 10;
        frame.volumes.push(VolumePart { labels, bytes });
        if frame_bytes >= FRAME_BYTES {
            job.replies.send(Reply::Volumes(std::mem::take(&mut frame)))?;
            frame_bytes = 0;
        }
    }
    job.replies.send(Reply::Volumes(frame))
}
