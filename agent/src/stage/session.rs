//! One source on its way through a pipeline.
mod join;
mod run;
mod saved;

use std::cell::Cell;

use self::join::Held;
use self::run::Run;
use super::entry::{Entry, Scratch};
use super::memos::Memos;
use super::pairs::LabelSet;
use super::pipeline::Pipeline;
use super::registry::Trouble;
use super::repeats::Repeats;
use crate::line::{Labels, Sink};

/// Buffers that have grown beyond this are freed after their line.
const BUFFERS_BYTES_MAX: usize = 256 << 10;

thread_local! {
    /// Buffers for the line at work. They carry nothing from line to line, and would be large in each of many sessions.
    static BUFFERS: Cell<Option<Box<(Entry, Scratch)>>> = const { Cell::new(None) };
}

/// The state of one file or connection: unfinished lines and blocks, and the lines that were last seen.
///
/// Two equal lines with one timestamp get different timestamps within a session. A source whose clients repeat their
/// requests therefore takes a new session for each request. [`Sink::equal_lines`] extends this to several sessions.
#[derive(Debug)]
pub struct Session {
    pipeline: Pipeline,
    labels: LabelSet,
    state: State,
}

#[derive(Debug, Default)]
struct State {
    /// The oldest first.
    held: Vec<Held>,
    memos: Memos,
    repeats: Repeats,
    pause_until_ns: Option<i64>,
    /// The clock at the last call.
    now_ns: i64,
    /// The time that the source has given the last line.
    given_ns: i64,
    inspection: Option<String>,
}

impl Pipeline {
    /// A session for a source with these labels.
    pub fn session(&self, labels: &Labels) -> Session {
        let mut set = LabelSet::default();
        set.fill(labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        Session { pipeline: self.clone(), labels: set, state: State::default() }
    }

    /// A session that goes on where [`Session::save`] has left another, whose stages and labels may have been others.
    ///
    /// A held line whose stage is gone comes out at the next call. Bytes that cannot be read are reported and left out.
    pub fn resume(&self, labels: &Labels, saved: &[u8]) -> Session {
        let mut session = self.session(labels);
        if let Err(damage) = saved::read(saved, &mut session) {
            self.reporter.note(Trouble::DamagedState, &session.labels, &damage);
        }
        session
    }
}

impl Session {
    /// Passes a line, without its line feed, through the stages. It has `time_ns` unless a stage finds another time.
    pub fn feed(&mut self, text: &[u8], time_ns: i64, now_ns: i64, sink: &mut dyn Sink) {
        self.run(now_ns, sink, |run, labels, entry| {
            entry.labels.copy_from(labels);
            entry.metadata.clear();
            run.feed(entry, text, time_ns);
        });
    }

    /// The same for a message with structured metadata, and with labels that replace those of the session.
    pub fn feed_with(
        &mut self,
        labels: &Labels,
        metadata: &[(String, String)],
        text: &[u8],
        time_ns: i64,
        now_ns: i64,
        sink: &mut dyn Sink,
    ) {
        self.run(now_ns, sink, |run, _, entry| {
            entry.labels.fill(labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
            entry.metadata.clear();
            metadata.iter().for_each(|(name, value)| entry.metadata.push(name, value));
            run.feed(entry, text, time_ns);
        });
    }

    /// The time at which [`Self::expire`] has a block to release. A partial line waits for its end without a deadline.
    pub fn deadline_ns(&self) -> Option<i64> {
        self.state.held.iter().filter_map(|held| held.deadline_ns).min()
    }

    /// Releases the blocks that have waited long enough, or whose clock has jumped back. It may be called at any time.
    pub fn expire(&mut self, now_ns: i64, sink: &mut dyn Sink) {
        self.run(now_ns, sink, |run, _, _| run.release_due());
    }

    /// Releases all that is held, at the end of the source. The session can be fed again.
    pub fn finish(&mut self, sink: &mut dyn Sink) {
        self.run(self.state.now_ns, sink, |run, _, _| run.release_where(|_| true));
    }

    /// Memory of the unfinished lines and blocks; 0 if there are none.
    pub fn held_bytes(&self) -> usize {
        join::held_bytes(&self.state.held)
    }

    /// The time until which a rate limit wants no more lines. It may lie in the past; the next call then clears it.
    pub fn pause_until_ns(&self) -> Option<i64> {
        self.state.pause_until_ns
    }

    /// Appends the state for [`Pipeline::resume`]. It is about 200 bytes unless lines are held.
    pub fn save(&self, out: &mut Vec<u8>) {
        saved::write(self, out);
    }

    /// Begins to record the changes of each stage, for [`Self::take_inspection`].
    pub fn inspect(&mut self) {
        self.state.inspection.get_or_insert_default();
    }

    /// The changes since the last call, as lines of text for people.
    pub fn take_inspection(&mut self) -> String {
        self.state.inspection.as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn run(&mut self, now_ns: i64, sink: &mut dyn Sink, work: impl FnOnce(&mut Run<'_>, &LabelSet, &mut Entry)) {
        self.state.now_ns = now_ns;
        self.state.pause_until_ns = self.state.pause_until_ns.filter(|until_ns| *until_ns > now_ns);
        let mut buffers = BUFFERS.take().unwrap_or_default();
        let (entry, scratch) = &mut *buffers;
        work(&mut Run { pipeline: &self.pipeline, state: &mut self.state, scratch, sink }, &self.labels, entry);
        if entry.memory_bytes() + scratch.input.capacity() + scratch.output.capacity() <= BUFFERS_BYTES_MAX {
            BUFFERS.set(Some(buffers));
        }
    }
}
