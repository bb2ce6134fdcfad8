//! A progress bar with the share that is done, the rate and the time left. Only a terminal shows it.
use std::fmt::Display;
use std::time::{Duration, Instant};

use indicatif::{HumanCount, HumanDuration, ProgressBar, ProgressFinish};

use crate::error::Error;
use crate::out;

const TEMPLATE: &str = "{prefix} [{bar:24}] {percent:>3} %  {wide_msg}";
/// Positions of the bar.
const STEPS: u64 = 10_000;
const REDRAW: Duration = Duration::from_millis(200);
/// Longest estimate, which keeps a tiny share from giving an absurd one.
const LEFT_S_MAX: f64 = 1e8;

/// The bar disappears when it is dropped.
#[derive(Debug)]
pub(crate) struct Bar {
    bar: ProgressBar,
    started: Instant,
    /// Work that an earlier run has done. It counts neither for the rate nor for the time left.
    before: Done,
}

/// An amount of work.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Done {
    /// From 0 to 1.
    pub(crate) share: f64,
    /// Samples, lines or spans.
    pub(crate) facts: u64,
}

impl Bar {
    pub(crate) fn new(title: &'static str, before: Done) -> Self {
        let style = out::bar_style(TEMPLATE);
        let bar = ProgressBar::new(STEPS).with_style(style).with_prefix(title).with_finish(ProgressFinish::AndClear);
        if !bar.is_hidden() {
            bar.set_position((before.share * STEPS as f64) as u64);
            bar.enable_steady_tick(REDRAW);
        }
        Self { bar, started: Instant::now(), before }
    }

    /// Shows all work so far. `noun` names the facts.
    pub(crate) fn show(&self, done: Done, noun: &str) {
        if !self.bar.is_hidden() {
            self.bar.set_position((done.share * STEPS as f64) as u64);
            self.bar.set_message(message(self.before, done, self.started.elapsed(), noun));
        }
    }

    /// Prints a line to standard error, above the bar.
    pub(crate) fn note(&self, text: impl Display) -> Result<(), Error> {
        self.bar.suspend(|| out::note(text))
    }
}

fn message(before: Done, done: Done, elapsed: Duration, noun: &str) -> String {
    let seconds = elapsed.as_secs_f64().max(0.001);
    let rate = done.facts.saturating_sub(before.facts) as f64 / seconds;
    let text = format!("{} {noun}, {}/s", HumanCount(done.facts), HumanCount(rate as u64));
    let gained = done.share - before.share;
    match Duration::try_from_secs_f64((seconds * (1.0 - done.share) / gained).min(LEFT_S_MAX)) {
        Ok(left) if gained > 0.0 => format!("{text}, {} left", HumanDuration(left)),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_work_of_an_earlier_run_does_not_count_for_the_rate() {
        let before = Done { share: 0.5, facts: 1_000_000 };
        let done = Done { share: 0.625, facts: 1_120_000 };
        let minute = Duration::from_secs(60);
        assert_eq!(message(before, done, minute, "lines"), "1,120,000 lines, 2,000/s, 3 minutes left");
        assert_eq!(message(before, before, Duration::ZERO, "lines"), "1,000,000 lines, 0/s");
    }
}
