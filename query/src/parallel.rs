//! Threads that share the chunks of a fragment.
//!
//! The calling thread begins alone, because most questions are answered before another thread has started. Then helpers
//! take the next chunks from a shared counter. Each thread has a partial result of its own.
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::cold::{self, ColdReader, Window, Windows};
use crate::error::{Error, Result};
use crate::fragment::FragmentLimits;
use crate::slots::{current_turn, is_crowded, with_turn};
use crate::stop::Stop;

/// Time for which one thread works before others help.
const ALONE: Duration = Duration::from_micros(300);
/// Chunks of a cold scan that share the start of a thread.
const BACKGROUND_CHUNKS: usize = 64;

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
    /// The chunk at which a scan calls helpers: the first one if it is cold, or a later one if they have left.
    recall: AtomicUsize,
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
    let is_cold = cold::reader().is_some_and(|reader| reader.demand() > 0);
    let shared = Arc::new(Shared {
        windows,
        stop: limits.stop.clone(),
        next: AtomicUsize::new(0),
        recall: AtomicUsize::new(if is_cold { 0 } else { usize::MAX }),
        open,
    });
    #[expect(clippy::disallowed_methods, reason = "a query gets helpers once it has taken a while")]
    let mut alone_since = Some(Instant::now());
    let early = (shared.clone(), job.clone());
    let _early = cold::on_first_miss(move || early.0.announce_early(&early.1));
    let own = shared.work(job, false, |left| {
        if is_crowded() {
            return;
        }
        let is_recalled = job.chunk_count() - left >= shared.recall.load(Ordering::Relaxed);
        if is_recalled || alone_since.take_if(|since| since.elapsed() > ALONE).is_some() {
            shared.recall.store(usize::MAX, Ordering::Relaxed);
            let shared = shared.clone();
            limits.helpers.run(left, move || shared.help());
        }
    });
    let open = shared.open.lock().unwrap_or_else(PoisonError::into_inner).take();
    let lost = || Error::Execution { message: "a thread of the query ended without a result".to_owned() };
    let helped = open.into_iter().flat_map(|open| open.results).map(|result| result.recv().map_err(|_| lost())?);
    std::iter::once(own).chain(helped).collect()
}

fn goes_on(taken: &Result<ControlFlow<()>>) -> bool {
    matches!(taken, Ok(ControlFlow::Continue(())))
}

impl<J: Job> Shared<J> {
    /// Takes chunks until none is left. `between` gets the number of those after the next one.
    fn work(&self, job: &J, is_helper: bool, mut between: impl FnMut(usize)) -> Result<J::Partial> {
        let mut partial = job.begin();
        let (reader, turn) = (cold::reader(), current_turn());
        let mut take_next = || self.take_next(job, reader.as_deref(), is_helper, &mut partial);
        let mut taken = Ok(ControlFlow::Continue(()));
        while goes_on(&taken) {
            between(job.chunk_count().saturating_sub(self.next.load(Ordering::Relaxed) + 1));
            match reader.as_ref().filter(|reader| reader.demand() > 0) {
                None => taken = take_next(),
                Some(reader) => reader.in_background(&mut || {
                    let mut chunks = (0..BACKGROUND_CHUNKS).map(|_| take_next());
                    let end = with_turn(turn.clone(), || chunks.find(|taken| !goes_on(taken)));
                    taken = end.unwrap_or(Ok(ControlFlow::Continue(())));
                }),
            }
        }
        taken.map(|_| partial)
    }

    fn take_next(
        &self,
        job: &J,
        reader: Option<&dyn ColdReader>,
        is_helper: bool,
        partial: &mut J::Partial,
    ) -> Result<ControlFlow<()>> {
        if is_helper && (is_crowded() || reader.is_some_and(ColdReader::is_crowded)) {
            // The distance doubles, because each call adds partial results.
            self.recall.store(2 * self.next.load(Ordering::Relaxed), Ordering::Relaxed);
            return Ok(ControlFlow::Break(()));
        }
        let (chunk, count) = (self.next.fetch_add(1, Ordering::Relaxed), job.chunk_count());
        if chunk >= count {
            return Ok(ControlFlow::Break(()));
        }
        if let Some(reader) = reader {
            let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
            // A chunk that cannot be announced fails again if the query needs it.
            windows.advance(reader, chunk..count, |window| drop(job.announce(window)));
        }
        let taken = self.stop.check().and_then(|()| job.take(chunk, partial));
        if !goes_on(&taken) {
            self.next.store(count, Ordering::Relaxed);
        }
        taken
    }

    /// Announces the first window while the first chunk is on its way. This thread may be filling a window already.
    fn announce_early(&self, job: &J) {
        if let (Some(reader), Ok(mut windows)) = (cold::reader(), self.windows.try_lock()) {
            let count = job.chunk_count();
            let current = self.next.load(Ordering::Relaxed).min(count).saturating_sub(1);
            windows.advance(&*reader, current..count, |window| drop(job.announce(window)));
        }
    }

    fn help(&self) {
        let (sender, receiver) = sync_channel(1);
        let job = self.open.lock().unwrap_or_else(PoisonError::into_inner).as_mut().map(|open| {
            open.results.push(receiver);
            open.job.clone()
        });
        if let Some(result) = job.map(|job| self.work(&job, true, |_| ())) {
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
