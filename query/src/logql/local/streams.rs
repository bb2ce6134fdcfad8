//! Calls about streams: names, values, label sets, totals, volumes.
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use trine_store::index::Matcher;
use trine_store::model::Labels;
use trine_store::rows::StreamStats;

use super::Job;
use super::hidden::Hidden;
use crate::error::{Error, Result};
use crate::logql::fragment::{
    FRAME_BYTES, LabelSets, Reply, Stats, StatsAsk, StreamsAsk, Texts, VolumeAsk, VolumePart, Volumes, WANT_LABEL_SETS,
    WANT_NAMES, WANT_VALUES,
};
use crate::logql::parser::parse_selector;
use crate::memory::{Charge, labels_bytes, text_bytes};

/// Bytes of a stream while the streams of a selection are looked for: its number, its sizes, its place in the answer.
const STREAM_BYTES: u64 = 96;
/// What a group weighs besides its texts.
const GROUP_BYTES: u64 = 64;

pub(super) fn run(job: &mut Job<'_, '_>, ask: &StreamsAsk) -> Result<()> {
    let mut sets: Vec<Vec<Matcher>> = ask.selectors.iter().map(|s| parse_selector(s)).collect::<Result<_>>()?;
    if sets.is_empty() {
        sets.push(Vec::new());
    }
    let mut found: BTreeSet<Labels> = BTreeSet::new();
    let memory = job.replies.memory();
    let mut held = memory.open();
    let range = (ask.start_ns, ask.end_ns);
    let hidden = Hidden::of(job.tenant, job.shards, range, job.replies.limits())?;
    for (number, shard) in job.shards.iter().enumerate().filter(|_| range.0 < range.1) {
        let _looked_for = memory.charge(shard.logs.streams_max(job.tenant, range)? * STREAM_BYTES)?;
        for matchers in &sets {
            job.replies.limits().stop.check()?;
            let streams = match hidden.is_empty() {
                true => shard.logs.streams(job.tenant, matchers, range, memory)?,
                false => hidden
                    .measure(job.tenant, (number, shard), matchers, range)?
                    .0
                    .into_iter()
                    .map(|s| s.stream)
                    .collect(),
            };
            for labels in streams.iter().filter_map(|s| s.labels()) {
                if !found.contains(labels) {
                    held.add(labels_bytes(labels))?;
                    found.insert(labels.clone());
                }
            }
        }
    }
    // The set of what is sent; of names there are fewer.
    held.add(found.len() as u64 * REFERENCE_BYTES)?;
    match ask.want {
        WANT_NAMES => send_texts(job, found.iter().flat_map(|l| l.iter().map(|(n, _)| n)).collect()),
        WANT_VALUES => send_texts(job, found.iter().filter_map(|l| l.get(&ask.name)).collect()),
        WANT_LABEL_SETS => {
            let mut frame = LabelSets::default();
            let mut bytes = 0;
            for labels in &found {
                bytes += labels.as_bytes().len() + 4;
                frame.sets.push(Bytes::copy_from_slice(labels.as_bytes()));
                if bytes >= FRAME_BYTES {
                    job.replies.send(Reply::LabelSets(std::mem::take(&mut frame)))?;
                    bytes = 0;
                }
            }
            job.replies.send(Reply::LabelSets(frame))
        }
        other => Err(Error::Unsupported { what: format!("LogQL request for {other} of streams") }),
    }
}

/// What a text weighs in a set of references.
const REFERENCE_BYTES: u64 = 32;

fn send_texts(job: &mut Job<'_, '_>, texts: BTreeSet<&str>) -> Result<()> {
    let mut frame = Texts::default();
    let mut bytes = 0;
    for text in texts {
        bytes += text.len() + 4;
        frame.texts.push(text.to_owned());
        if bytes >= FRAME_BYTES {
            job.replies.send(Reply::Texts(std::mem::take(&mut frame)))?;
            bytes = 0;
        }
    }
    job.replies.send(Reply::Texts(frame))
}

pub(super) fn stats(job: &mut Job<'_, '_>, ask: &StatsAsk) -> Result<()> {
    let matchers = parse_selector(&ask.selector)?;
    let hidden = Hidden::of(job.tenant, job.shards, (ask.start_ns, ask.end_ns), job.replies.limits())?;
    for number in 0..job.shards.len() {
        let (streams, chunks, _held) = measure(job, (&hidden, number), &matchers, (ask.start_ns, ask.end_ns))?;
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

/// Sizes of the streams with lines in the range, the number of chunks that may hold these lines, and the charge for the sizes.
fn measure(
    job: &Job<'_, '_>,
    (hidden, number): (&Hidden, usize),
    matchers: &[Matcher],
    range: (i64, i64),
) -> Result<(Vec<StreamStats>, u64, Charge)> {
    let limits = job.replies.limits();
    limits.stop.check()?;
    if range.0 >= range.1 {
        return Ok((Vec::new(), 0, limits.memory.open()));
    }
    let shard = &job.shards[number];
    let held = limits.memory.charge(shard.logs.streams_max(job.tenant, range)? * STREAM_BYTES)?;
    if !hidden.is_empty() {
        let (streams, chunks_count) = hidden.measure(job.tenant, (number, shard), matchers, range)?;
        return Ok((streams, chunks_count, held));
    }
    let mut measured = shard.logs.measure_streams(job.tenant, matchers, range, &limits.memory)?;
    while measured.step()? {
        limits.stop.check()?;
    }
    let (streams, chunks_count) = measured.finish()?;
    Ok((streams, chunks_count, held))
}

pub(super) fn volume(job: &mut Job<'_, '_>, ask: &VolumeAsk) -> Result<()> {
    let matchers = parse_selector(&ask.selector)?;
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
    for number in 0..job.shards.len() {
        let (streams, _, _held) = measure(job, (&hidden, number), &matchers, (ask.start_ns, ask.end_ns))?;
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
