//! Threads that share the chunks of a fragment.
//!
//! The calling thread begins alone, because most questions are answered before another thread has started. Then helpers
//! take the next chunks from a shared counter. Each thread has a partial result of its own.
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::cold::{self, Window, Windows};
use crate::error::{Error, Result};
use crate::fragment::FragmentLimits;
use crate::stop::Stop;

/// Time for which one thread works before others help.
const ALONE: Duration = Duration::from_micros(300);

/// Work on a list of chunks.
pub(crate) trait Job: Send + Sync + 'static {
    /// The result of one thread.
    type Partial: Send;

    fn chunk_count(&self) -> usize;

    fn begin(&self) -> Self::Partial;

    /// Whether [`Self::take`] may break.
    fn may_end_early(&self) -> bool {
        false
    }

    /// Announces the reads of cold chunks.
    fn announce(&self, _window: &mut Window) -> Result<()> {
        Ok(())
    }

    /// Works on one chunk. A break says that no later chunk is needed.
    fn take(&self, chunk: usize, partial: &mut Self::Partial) -> Result<ControlFlow<()>>;
}

struct Shared<J: Job> {
    stop: Stop,
    /// The next chunk that no thread has taken.
    next: AtomicUsize,
    windows: Mutex<Windows>,
    /// `None` once no more helpers are wanted, so that one that starts late holds no memory of the query.
    open: Mutex<Option<Open<J>>>,
}

struct Open<J: Job> {
    job: Arc<J>,
    /// One for each helper that has begun.
    results: Vec<Receiver<Result<J::Partial>>>,
}

/// Runs a job, and returns the partial result of each thread.
pub(crate) fn run<J: Job>(job: &Arc<J>, limits: &FragmentLimits) -> Result<Vec<J::Partial>> {
    let open = Mutex::new(Some(Open { job: job.clone(), results: Vec::new() }));
    let windows = Mutex::new(Windows::new(job.may_end_early()));
    let shared = Arc::new(Shared { windows, stop: limits.stop.clone(), next: AtomicUsize::new(0), open });
    #[expect(clippy::disallowed_methods, reason = "a query gets helpers once it has taken a while")]
    let mut alone_since = Some(Instant::now());
    let own = shared.work(job, |left| {
        if alone_since.take_if(|since| since.elapsed() > ALONE).is_some() {
            let shared = shared.clone();
            limits.helpers.run(left, move || shared.help());
        }
    });
    let open = shared.open.lock().unwrap_or_else(PoisonError::into_inner).take();
    let lost = || Error::Execution { message: "a thread of the query ended without a result".to_owned() };
    let helped = open.into_iter().flat_map(|open| open.results).map(|result| result.recv().map_err(|_| lost())?);
    std::iter::once(own).chain(helped).collect()
}

impl<J: Job> Shared<J> {
    /// Takes chunks until none is left. `before_chunk` gets the number of those after it.
    fn work(&self, job: &J, mut before_chunk: impl FnMut(usize)) -> Result<J::Partial> {
        let count = job.chunk_count();
        let mut partial = job.begin();
        let reader = cold::reader();
        loop {
            let chunk = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(left) = count.checked_sub(chunk + 1) else { return Ok(partial) };
            before_chunk(left);
            if let Some(reader) = &reader {
                let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
                // A chunk that cannot be announced fails again if the query needs it.
                windows.advance(&**reader, chunk..count, |window| drop(job.announce(window)));
            }
            let taken = self.stop.check().and_then(|()| job.take(chunk, &mut partial));
            if !matches!(taken, Ok(ControlFlow::Continue(()))) {
                self.next.store(count, Ordering::Relaxed);
                return taken.map(|_| partial);
            }
        }
    }

    fn help(&self) {
        let (sender, receiver) = sync_channel(1);
        let job = self.open.lock().unwrap_or_else(PoisonError::into_inner).as_mut().map(|open| {
            open.results.push(receiver);
            open.job.clone()
        });
        if let Some(result) = job.map(|job| self.work(&job, |_| ())) {
            // The receiver is gone if another thread has failed.
            drop(sender.send(result));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::helpers::Helpers;
    use crate::memory::Account;

    /// Lists chunks until a second thread has begun, which fails on request.
    struct Listing {
        threads: AtomicUsize,
        helper_fails: bool,
    }

    impl Job for Listing {
        type Partial = (bool, Vec<usize>);

        fn chunk_count(&self) -> usize {
            usize::MAX / 2
        }

        fn begin(&self) -> Self::Partial {
            (self.threads.fetch_add(1, Ordering::Relaxed) > 0, Vec::new())
        }

        fn take(&self, chunk: usize, (is_helper, chunks): &mut Self::Partial) -> Result<ControlFlow<()>> {
            chunks.push(chunk);
            std::thread::yield_now();
            match is_helper {
                true if self.helper_fails => Err(Error::Canceled),
                true => Ok(ControlFlow::Break(())),
                false => Ok(ControlFlow::Continue(())),
            }
        }
    }

    fn list(helper_fails: bool) -> Result<Vec<(bool, Vec<usize>)>> {
        let limits = FragmentLimits::new(0, Instant::now() + Duration::from_secs(60), Account::unbounded());
        run(&Arc::new(Listing { threads: AtomicUsize::new(0), helper_fails }), &limits.with_helpers(Helpers::new(1)))
    }

    #[test]
    fn threads_take_each_chunk_once_and_stop_together() {
        let partials = list(false).unwrap();
        assert_eq!(partials.len(), 2);
        let mut chunks: Vec<usize> = partials.into_iter().flat_map(|partial| partial.1).collect();
        chunks.sort_unstable();
        assert!(chunks.iter().copied().eq(0..chunks.len()));
        assert!(matches!(list(true), Err(Error::Canceled)));
    }
}
