//! Joins the pieces of a container's line, and the lines of a block. A bound splits a line, and never drops it.
use super::run::Run;
use crate::stage::container::{Container, Opened, extract_joined};
use crate::stage::entry::{Entry, as_text, truncate};
use crate::stage::inspect::{self, Outcome};
use crate::stage::limits::Limiter;
use crate::stage::pipeline::{Action, Multiline};
use crate::stage::registry::Trouble;

/// Most unfinished lines and blocks of a session.
pub(super) const HELD_MAX: usize = 128;
/// Most memory of those, in joined lines of the greatest size.
const HELD_LINES_MAX: usize = 8;

/// An unfinished line or block.
#[derive(Debug)]
pub(super) struct Held {
    /// The step that holds it; `None` if a changed pipeline lacks that step.
    pub(super) step: Option<usize>,
    /// The step at which it goes on.
    pub(super) next: usize,
    pub(super) stream: u64,
    /// Lines of a block; 0 for the pieces of a line.
    pub(super) lines: u32,
    pub(super) deadline_ns: Option<i64>,
    pub(super) entry: Entry,
}

pub(super) fn held_bytes(held: &[Held]) -> usize {
    held.iter().map(|held| held.entry.memory_bytes()).sum()
}

impl Run<'_> {
    /// The stages `cri` and `docker`. A joined line has the time of its last piece.
    pub(super) fn join_pieces(&mut self, step: usize, container: &Container, entry: &mut Entry) -> Outcome {
        let opened = container.open(entry, &mut self.context(step));
        if opened == Opened::Foreign {
            return Outcome::Passed;
        }
        let mut earlier = self.take(step, entry);
        if container.cut_bytes.is_none() {
            self.split_if_full(&mut earlier, entry.text.len());
        }
        let is_joined = earlier.is_some();
        if let Some(held) = &mut earlier {
            held.entry.text.extend_from_slice(&entry.text);
            std::mem::swap(&mut held.entry.text, &mut entry.text);
        }
        if let Some(bytes_max) = container.cut_bytes {
            match opened {
                // One byte more shows the last piece that the line is too long, and where its characters begin.
                Opened::Piece => entry.text.truncate(bytes_max + 1),
                _ if is_joined => truncate(&mut entry.text, bytes_max),
                _ => {}
            }
        }
        if opened == Opened::End {
            if is_joined {
                extract_joined(entry);
            }
            return Outcome::Passed;
        }
        let is_own = |held: &Held| held.step == Some(step);
        if self.state.held.iter().filter(|held| is_own(held)).count() >= container.streams_max {
            self.release_first(is_own);
        }
        // The text moves instead of being copied, because it grows with each piece.
        let text = std::mem::take(&mut entry.text);
        let entry = Entry { text, ..entry.clone() };
        let stream = entry.labels.key();
        self.state.held.push(Held { step: Some(step), next: step + 1, stream, lines: 0, deadline_ns: None, entry });
        Outcome::Held
    }

    /// The stage `multiline`. A block has the time, labels and values of its first line.
    pub(super) fn join_block(&mut self, step: usize, multiline: &Multiline, entry: &mut Entry) -> Outcome {
        let stream = entry.labels.key();
        let mut block = self.take(step, entry);
        let mut spare = Entry::default();
        if multiline.first_line.is_match(&as_text(&entry.text)) {
            self.state.memos.set(step, stream, 0);
            if let Some(mut finished) = block.take() {
                self.release(&mut finished);
                spare = finished.entry;
            }
        } else if block.is_none() && self.state.memos.get(step, stream).is_none() {
            // Lines before the first line of a stream's first block belong to none.
            return Outcome::Passed;
        }
        self.split_if_full(&mut block, entry.text.len() + 1);
        let mut block = match block {
            Some(mut block) => {
                block.entry.text.push(b'\n');
                block.entry.text.extend_from_slice(&entry.text);
                block
            }
            None => {
                spare.copy_from(entry);
                Held { step: Some(step), next: step + 1, stream, lines: 0, deadline_ns: None, entry: spare }
            }
        };
        block.lines = block.lines.saturating_add(1);
        if block.lines >= multiline.lines_max {
            *entry = block.entry;
            return Outcome::Passed;
        }
        block.deadline_ns = Some(self.state.now_ns.saturating_add(multiline.wait_ns));
        self.state.held.push(block);
        Outcome::Held
    }

    pub(super) fn release_due(&mut self) {
        let (steps, now_ns) = (&self.pipeline.steps, self.state.now_ns);
        self.release_where(|held| {
            let wait_ns = match held.step.map(|step| &steps[step].action) {
                Some(Action::Multiline(multiline)) => multiline.wait_ns,
                _ => 0,
            };
            // A deadline that lies much further ahead than the wait comes from a clock that has jumped back.
            let latest_ns = now_ns.saturating_add(wait_ns).saturating_add(10_000_000_000);
            held.deadline_ns.is_some_and(|deadline_ns| deadline_ns <= now_ns || deadline_ns > latest_ns)
        });
    }

    /// Releases the chosen ones, those of earlier steps first, because later steps may hold them again.
    pub(super) fn release_where(&mut self, is_chosen: impl Fn(&Held) -> bool) {
        while let Some(next) = self.state.held.iter().filter(|held| is_chosen(held)).map(|held| held.next).min() {
            self.release_first(|held| held.next == next && is_chosen(held));
        }
    }

    /// Releases the oldest ones while the session holds too much.
    pub(super) fn keep_bounds(&mut self) {
        let bytes_max = HELD_LINES_MAX * self.joined_bytes_max();
        while self.state.held.len() > HELD_MAX
            || (self.state.held.len() > 1 && held_bytes(&self.state.held) > bytes_max)
        {
            self.release_first(|_| true);
        }
    }

    fn joined_bytes_max(&self) -> usize {
        Limiter::joined_bytes_max(self.pipeline.limiter.as_deref())
    }

    /// Removes the unfinished line or block of an entry's stream from the held ones.
    fn take(&mut self, step: usize, entry: &Entry) -> Option<Held> {
        let is_same = |held: &Held| held.stream == entry.labels.key() && held.step == Some(step);
        let index = self.state.held.iter().rposition(is_same)?;
        Some(self.state.held.remove(index))
    }

    /// Releases a line or block that has no room for more bytes.
    fn split_if_full(&mut self, held: &mut Option<Held>, more_bytes: usize) {
        if let Some(mut full) = held.take_if(|held| held.entry.text.len() + more_bytes > self.joined_bytes_max()) {
            self.pipeline.reporter.note(Trouble::Split, &full.entry.labels, &"");
            self.release(&mut full);
        }
    }

    fn release_first(&mut self, is_chosen: impl Fn(&Held) -> bool) {
        if let Some(index) = self.state.held.iter().position(is_chosen) {
            let mut held = self.state.held.remove(index);
            self.release(&mut held);
        }
    }

    fn release(&mut self, held: &mut Held) {
        let step = held.step.map(|step| &self.pipeline.steps[step]);
        if let Some(Action::Container(Container { cut_bytes: Some(bytes_max), .. })) = step.map(|step| &step.action) {
            truncate(&mut held.entry.text, *bytes_max);
        }
        if held.lines == 0 {
            extract_joined(&mut held.entry);
        }
        if let (Some(step), Some(out)) = (step, &mut self.state.inspection) {
            inspect::describe_release(step, &held.entry, out);
        }
        self.go_on(held.next, &mut held.entry);
    }
}
