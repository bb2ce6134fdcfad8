//! Moves a line from step to step, and hands it to the sink.
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

use super::State;
use crate::line::{self, Line, Sink};
use crate::stage::entry::{Entry, Scratch, as_text};
use crate::stage::inspect::{self, Outcome};
use crate::stage::limits::Limiter;
use crate::stage::pairs::{self, TENANT};
use crate::stage::pipeline::{Action, Pipeline};
use crate::stage::registry::Trouble;
use crate::stage::step::{Context, Verdict};

/// One call of a session.
pub(super) struct Run<'r> {
    pub(super) pipeline: &'r Pipeline,
    pub(super) state: &'r mut State,
    pub(super) scratch: &'r mut Scratch,
    pub(super) sink: &'r mut dyn Sink,
}

impl Run<'_> {
    /// Runs all steps on an entry that has its labels and metadata.
    pub(super) fn feed(&mut self, entry: &mut Entry, text: &[u8], time_ns: i64) {
        if !self.state.held.is_empty() {
            self.release_where(|held| held.step.is_none());
        }
        if let Some(limiter) = &self.pipeline.limiter
            && limiter.before_stages(self.state.now_ns, &mut self.state.pause_until_ns) == Verdict::Drop
        {
            return self.inspect_limits();
        }
        entry.set_text(text);
        (entry.time_ns, self.state.given_ns) = (time_ns, time_ns);
        entry.extracted.copy_from(entry.labels.pairs());
        self.go_on(0, entry);
        if !self.state.held.is_empty() {
            self.keep_bounds();
        }
    }

    /// Runs the steps from `index` on.
    pub(super) fn go_on(&mut self, mut index: usize, entry: &mut Entry) {
        let pipeline = self.pipeline;
        while let Some(step) = pipeline.steps.get(index) {
            let before = self.state.inspection.is_some().then(|| Box::new(entry.clone()));
            let mut next = index + 1;
            let outcome = match &step.action {
                Action::Plain(stage) => match stage.apply(entry, &mut self.context(index)) {
                    Verdict::Keep => Outcome::Passed,
                    Verdict::Drop => Outcome::Dropped,
                },
                Action::Match { selector, .. } if selector.matches(|name| entry.labels.get(name), &entry.text) => {
                    // The inner stages are a pipeline of their own, which begins with the labels as extracted values.
                    entry.labels.pairs().iter().for_each(|(name, value)| entry.extracted.set(name, value));
                    Outcome::Matched
                }
                Action::Match { end, .. } => {
                    next = *end;
                    Outcome::Skipped
                }
                Action::Container(container) => self.join_pieces(index, container, entry),
                Action::Multiline(multiline) => self.join_block(index, multiline, entry),
            };
            if let (Some(before), Some(out)) = (before, &mut self.state.inspection) {
                inspect::describe(step, outcome, &before, entry, out);
            }
            if matches!(outcome, Outcome::Dropped | Outcome::Held) {
                return;
            }
            index = next;
        }
        self.hand_over(entry);
    }

    pub(super) fn context(&mut self, step: usize) -> Context<'_> {
        let State { memos, pause_until_ns, now_ns, .. } = self.state;
        let reporter = &self.pipeline.reporter;
        Context { now_ns: *now_ns, step, scratch: self.scratch, memos, pause_until_ns, reporter }
    }

    fn hand_over(&mut self, entry: &mut Entry) {
        if let Some(limiter) = &self.pipeline.limiter
            && limiter.after_stages(entry, self.state.now_ns) == Verdict::Drop
        {
            return self.inspect_limits();
        }
        // The check stands behind the stages, because the pieces of a line may begin or end inside a character.
        let is_utf8 = self.note_odd_bytes(entry);
        let metadata: SmallVec<[(&str, &str); 8]> = entry.metadata.iter().collect();
        let key = metadata
            .iter()
            .fold(entry.labels.key(), |key, (name, value)| key.wrapping_add(pairs::hash(name, value).rotate_left(17)));
        let mut labels: SmallVec<[(&str, &str); 32]> = SmallVec::new();
        let mut tenant = None;
        for (name, value) in entry.labels.pairs().iter() {
            if !name.starts_with("__") {
                labels.push((name, value));
            } else if name == TENANT && !value.is_empty() {
                tenant = Some(value);
            }
        }
        for (index, text) in line::pieces(&entry.text, self.piece_bytes(&entry.text, is_utf8)).enumerate() {
            if index == 1 {
                self.pipeline.reporter.note(Trouble::Grown, &entry.labels, &"");
            }
            // Trine compares lines after it has replaced invalid bytes.
            let hash = if is_utf8 { xxh3_64(text) } else { xxh3_64(as_text(text).as_bytes()) };
            let time_ns = self.place(entry, hash, key);
            self.sink.push(Line { labels: &labels, tenant, time_ns, text, metadata: &metadata });
        }
    }

    /// Size of the pieces of a text that U+FFFD may make too long, be it from a stage or from the receiver.
    ///
    /// A line that is too long by itself stays whole, because its receiver may have a higher limit.
    fn piece_bytes(&self, text: &[u8], is_utf8: bool) -> usize {
        let bytes_max = Limiter::joined_bytes_max(self.pipeline.limiter.as_deref());
        let added_bytes = || 2 * memchr::memmem::find_iter(text, "\u{fffd}").count();
        let may_be_grown = if text.len() > bytes_max { text.len() - added_bytes() <= bytes_max } else { !is_utf8 };
        if may_be_grown { bytes_max } else { usize::MAX }
    }

    /// The time at which a text with this hash is the only one. `key` stands for its labels and metadata.
    fn place(&mut self, entry: &Entry, hash: u64, key: u64) -> i64 {
        let time_ns = self.state.repeats.place(entry.time_ns, (hash ^ key) as u32);
        // Each line of a file has another time of reading, so only a time from a stage can be taken.
        let Some(equal_lines) = self.sink.equal_lines().filter(|_| entry.time_ns != self.state.given_ns) else {
            return time_ns;
        };
        let free_ns = equal_lines.place(entry.labels.key(), hash, entry.time_ns, time_ns);
        if free_ns > time_ns {
            self.state.repeats.move_last(free_ns, (hash ^ key) as u32);
        }
        free_ns
    }

    /// Returns whether the text is UTF-8.
    fn note_odd_bytes(&self, entry: &Entry) -> bool {
        let mut is_utf8 = true;
        let note = |trouble| self.pipeline.reporter.note(trouble, &entry.labels, &"");
        // One pass without a branch clears the usual line, which has only ASCII and no NUL.
        if entry.text.iter().fold(0, |odd, byte| odd | byte | byte.wrapping_sub(1)) >= 0x80 {
            if entry.text.contains(&0) {
                note(Trouble::Nul);
            }
            is_utf8 = std::str::from_utf8(&entry.text).is_ok();
            if !is_utf8 {
                note(Trouble::InvalidUtf8);
            }
        }
        if entry.text.ends_with(b"\r") {
            note(Trouble::CarriageReturn);
        }
        is_utf8
    }

    fn inspect_limits(&mut self) {
        if let Some(out) = &mut self.state.inspection {
            out.push_str("limits_config: dropped\n");
        }
    }
}
