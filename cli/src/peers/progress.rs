//! Tells a slow start of nodes from one that is stuck.
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Longest time without progress.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Answers that are remembered.
const ANSWERS_MAX: usize = 1000;

/// A node makes progress if it gives an answer that it has not given before.
pub(super) struct Progress {
    answers: VecDeque<(usize, Option<String>)>,
    last: Instant,
}

impl Progress {
    pub(super) fn new(now: Instant) -> Self {
        Self { answers: VecDeque::new(), last: now }
    }

    /// Takes each node's reason for not being ready.
    pub(super) fn has_stalled(&mut self, reasons: &[Option<String>], now: Instant) -> bool {
        for answer in reasons.iter().cloned().enumerate() {
            if !self.answers.contains(&answer) {
                self.answers.push_front(answer);
                self.answers.truncate(ANSWERS_MAX);
                self.last = now;
            }
        }
        now - self.last > STALL_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_answer_of_any_node_prolongs_the_wait() {
        let mut now = Instant::now();
        let mut progress = Progress::new(now);
        let stalled = ["1 of 3", "2 of 3", "timed out", "2 of 3", "timed out"].map(|reason| {
            now += STALL_TIMEOUT;
            progress.has_stalled(&[Some("no leader".to_owned()), Some(reason.to_owned())], now)
        });
        assert_eq!(stalled, [false, false, false, false, true]);
    }
}
