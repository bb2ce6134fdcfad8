//! Long work in the background: one run at a time, whose report shows its progress while it runs.
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::host::clock::unix_ms;
use crate::rpc::proto::{ScrubReply, Verification};

/// Report of a run, as nodes send it to each other.
pub(crate) trait Report: Clone + Default {
    fn times(&mut self) -> Times<'_>;
}

/// Fields that every report has.
pub(crate) struct Times<'a> {
    running: &'a mut bool,
    /// Runs that ended since the node started.
    runs: &'a mut u64,
    started_unix_ms: &'a mut u64,
    finished_unix_ms: &'a mut u64,
}

macro_rules! reports {
    ($($message:ty),+) => {
        $(impl Report for $message {
            fn times(&mut self) -> Times<'_> {
                let Self { running, runs, started_unix_ms, finished_unix_ms, .. } = self;
                Times { running, runs, started_unix_ms, finished_unix_ms }
            }
        })+
    };
}
reports!(ScrubReply, Verification);

/// The run that goes on, or the last one.
#[derive(Debug, Default)]
pub(crate) struct Background<R>(Mutex<R>);

impl<R: Report> Background<R> {
    /// Returns the report as it is now.
    pub(crate) fn report(&self) -> R {
        self.update().clone()
    }

    /// Locks the report for a change.
    pub(crate) fn update(&self) -> MutexGuard<'_, R> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a run with a new report; `false` if one is running.
    pub(crate) fn begin(&self, report: R) -> bool {
        let mut current = self.update();
        let Times { running, runs, .. } = current.times();
        let (is_running, runs) = (*running, *runs);
        if !is_running {
            *current = report;
            let times = current.times();
            (*times.running, *times.runs, *times.started_unix_ms) = (true, runs, unix_ms());
        }
        !is_running
    }

    /// Ends the run, and returns its report.
    pub(crate) fn end(&self) -> R {
        let mut current = self.update();
        let times = current.times();
        *times.running = false;
        *times.runs += 1;
        *times.finished_unix_ms = unix_ms();
        current.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_run_goes_on_at_a_time_and_runs_are_counted() {
        let background = Background::<ScrubReply>::default();
        assert!(background.begin(ScrubReply { scheduled: true, ..ScrubReply::default() }));
        background.update().blocks_done = 3;
        assert!(!background.begin(ScrubReply::default()));
        let running = background.report();
        assert!(running.running && running.scheduled && running.started_unix_ms > 0);
        assert_eq!((running.blocks_done, running.runs, running.finished_unix_ms), (3, 0, 0));
        let ended = background.end();
        assert!(!ended.running && ended.finished_unix_ms >= ended.started_unix_ms);
        assert!(background.begin(ScrubReply::default()));
        assert_eq!((background.report().blocks_done, background.report().runs), (0, 1));
    }
}
