//! The last time that a stage has seen in each stream of a source.

/// Most memos of a session. The one that was used longest ago goes first.
const MEMOS_MAX: usize = 256;

#[derive(Clone, Copy, Debug)]
pub(super) struct Memo {
    pub(super) step: usize,
    pub(super) stream: u64,
    pub(super) time_ns: i64,
}

/// Memos in the order of their use, the newest last.
#[derive(Debug, Default)]
pub(super) struct Memos(Vec<Memo>);

impl Memos {
    pub(super) fn get(&self, step: usize, stream: u64) -> Option<i64> {
        self.position(step, stream).map(|index| self.0[index].time_ns)
    }

    pub(super) fn set(&mut self, step: usize, stream: u64, time_ns: i64) {
        if let Some(index) = self.position(step, stream).or((self.0.len() == MEMOS_MAX).then_some(0)) {
            self.0.remove(index);
        }
        self.0.push(Memo { step, stream, time_ns });
    }

    /// The time of a line: `read` if there is one, or else 1 ns after the line before it in its stream.
    pub(super) fn time_or_next(&mut self, step: usize, stream: u64, read: Option<i64>) -> Option<i64> {
        let time_ns = read.or_else(|| self.get(step, stream).map(|last_ns| last_ns.saturating_add(1)))?;
        self.set(step, stream, time_ns);
        Some(time_ns)
    }

    pub(super) fn newest(&self, count: usize) -> &[Memo] {
        &self.0[self.0.len().saturating_sub(count)..]
    }

    fn position(&self, step: usize, stream: u64) -> Option<usize> {
        self.0.iter().rposition(|memo| memo.stream == stream && memo.step == step)
    }
}
