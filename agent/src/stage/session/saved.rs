//! The state of a session as bytes, which become part of a checkpoint.
//!
//! ```text
//! state of the stages, version 1                          docs/formats/agent-stages.md
//!   0   1  version      refuse any other
//!   1  ..  protobuf message `Saved`
//! ```
//!
//! No bytes at all are a new session. Magic and checksum are those of the record around the checkpoint.
use prost::Message;

use super::Session;
use super::join::{HELD_MAX, Held};
use crate::stage::entry::Entry;
use crate::stage::pairs::Pairs;
use crate::stage::pipeline::{Action, Step};
use crate::stage::repeats::{LINES_MAX, RUNS_MAX, Run};

const VERSION: u8 = 1;
/// Memos that are saved. A container has two streams, and few pipelines have more than two stages with memos.
const MEMOS_MAX: usize = 4;

#[derive(Debug, thiserror::Error)]
pub(super) enum Damage {
    #[error("version {0} is unknown")]
    Version(u8),
    #[error("{0}")]
    Message(#[from] prost::DecodeError),
}

#[derive(Message)]
struct Saved {
    #[prost(message, repeated, tag = "1")]
    held: Vec<SavedHeld>,
    #[prost(message, repeated, tag = "2")]
    memos: Vec<SavedMemo>,
    /// Two numbers for each run: its start less the start of the run before it, and its length.
    #[prost(sint64, repeated, tag = "3")]
    runs: Vec<i64>,
    /// Hashes of the lines of the last run.
    #[prost(fixed32, repeated, tag = "4")]
    lines: Vec<u32>,
    #[prost(sfixed64, tag = "5")]
    now_ns: i64,
}

#[derive(Message)]
struct SavedHeld {
    /// Number of the step among those that join pieces, or among those that join blocks.
    #[prost(uint32, optional, tag = "1")]
    ordinal: Option<u32>,
    /// Key of the stream less that of the session's labels, so that it survives a change of these.
    #[prost(fixed64, tag = "2")]
    stream: u64,
    #[prost(uint32, tag = "3")]
    lines: u32,
    #[prost(sfixed64, optional, tag = "4")]
    deadline_ns: Option<i64>,
    #[prost(sfixed64, tag = "5")]
    time_ns: i64,
    #[prost(bytes = "vec", tag = "6")]
    text: Vec<u8>,
    /// Names and values in turn, like the next two.
    #[prost(string, repeated, tag = "7")]
    labels: Vec<String>,
    #[prost(string, repeated, tag = "8")]
    extracted: Vec<String>,
    #[prost(string, repeated, tag = "9")]
    metadata: Vec<String>,
}

#[derive(Message)]
struct SavedMemo {
    #[prost(uint32, tag = "1")]
    step: u32,
    #[prost(fixed64, tag = "2")]
    stream: u64,
    #[prost(sfixed64, tag = "3")]
    time_ns: i64,
}

pub(super) fn write(session: &Session, out: &mut Vec<u8>) {
    let Session { pipeline, labels, state } = session;
    if state.held.is_empty() && state.repeats.runs.is_empty() {
        return;
    }
    let flat = |pairs: &Pairs| pairs.iter().flat_map(|(name, value)| [name.to_owned(), value.to_owned()]).collect();
    let held = state.held.iter().map(|held| SavedHeld {
        ordinal: joiners(&pipeline.steps, held.lines).position(|step| Some(step) == held.step).map(|nth| nth as u32),
        stream: held.stream.wrapping_sub(labels.key()),
        lines: held.lines,
        deadline_ns: held.deadline_ns,
        time_ns: held.entry.time_ns,
        text: held.entry.text.clone(),
        labels: flat(held.entry.labels.pairs()),
        extracted: flat(&held.entry.extracted),
        metadata: flat(&held.entry.metadata),
    });
    let memos = state.memos.newest(MEMOS_MAX).iter().map(|memo| SavedMemo {
        step: memo.step as u32,
        stream: memo.stream.wrapping_sub(labels.key()),
        time_ns: memo.time_ns,
    });
    let mut before_ns = 0;
    let runs = state.repeats.runs.iter().flat_map(|run| {
        [run.first_ns.wrapping_sub(std::mem::replace(&mut before_ns, run.first_ns)), run.last_ns - run.first_ns]
    });
    let saved = Saved {
        held: held.collect(),
        memos: memos.collect(),
        runs: runs.collect(),
        lines: state.repeats.runs.back().map(|run| run.lines.to_vec()).unwrap_or_default(),
        now_ns: if state.held.is_empty() { 0 } else { state.now_ns },
    };
    out.push(VERSION);
    out.extend(saved.encode_to_vec());
}

/// Fills a new session.
pub(super) fn read(bytes: &[u8], session: &mut Session) -> Result<(), Damage> {
    let saved = match bytes {
        [] => return Ok(()),
        [VERSION, message @ ..] => Saved::decode(message)?,
        [version, ..] => return Err(Damage::Version(*version)),
    };
    let Session { pipeline, labels, state } = session;
    state.now_ns = saved.now_ns;
    for held in saved.held.into_iter().take(HELD_MAX) {
        state.held.push(restore(held, &pipeline.steps, labels.key()));
    }
    // A memo of a changed pipeline may belong to another stage. A time of 0 marks those of `multiline`.
    for SavedMemo { step, stream, time_ns } in saved.memos {
        let is_block = pipeline.steps.get(step as usize).map(|step| matches!(step.action, Action::Multiline(_)));
        if is_block == Some(time_ns == 0) {
            state.memos.set(step as usize, stream.wrapping_add(labels.key()), time_ns);
        }
    }
    let mut first_ns = 0i64;
    for &[step_ns, length_ns] in saved.runs.as_chunks().0.iter().take(RUNS_MAX) {
        first_ns = first_ns.wrapping_add(step_ns);
        let last_ns = first_ns.saturating_add(length_ns.clamp(0, i64::MAX / 2));
        if state.repeats.runs.iter().all(|other| other.last_ns < first_ns || last_ns < other.first_ns) {
            state.repeats.runs.push_back(Run { first_ns, last_ns, lines: Default::default() });
        }
    }
    if let Some(run) = state.repeats.runs.back_mut() {
        run.lines = saved.lines.into_iter().take(LINES_MAX).collect();
    }
    Ok(())
}

fn restore(saved: SavedHeld, steps: &[Step], labels_key: u64) -> Held {
    fn pairs(flat: &[String]) -> impl Iterator<Item = (&str, &str)> {
        flat.as_chunks().0.iter().map(|[name, value]| (name.as_str(), value.as_str()))
    }
    let mut entry = Entry { text: saved.text, time_ns: saved.time_ns, ..Entry::default() };
    entry.labels.fill(pairs(&saved.labels));
    pairs(&saved.extracted).for_each(|(name, value)| entry.extracted.push(name, value));
    pairs(&saved.metadata).for_each(|(name, value)| entry.metadata.push(name, value));
    let step = saved.ordinal.and_then(|nth| joiners(steps, saved.lines).nth(nth as usize));
    // A line without its step still passes the stages, which may hide secrets. Only its envelope is gone.
    let is_opened = matches!(steps.first(), Some(Step { action: Action::Container(_), .. }));
    Held {
        step,
        next: step.map_or(usize::from(is_opened), |step| step + 1),
        stream: saved.stream.wrapping_add(labels_key),
        lines: saved.lines,
        deadline_ns: if step.is_some() { saved.deadline_ns } else { Some(0) },
        entry,
    }
}

/// The steps that can hold a block of so many lines, or the pieces of a line for 0.
fn joiners(steps: &[Step], lines: u32) -> impl Iterator<Item = usize> {
    (0..steps.len()).filter(move |index| match steps[*index].action {
        Action::Container(_) => lines == 0,
        Action::Multiline(_) => lines > 0,
        Action::Plain(_) | Action::Match { .. } => false,
    })
}
