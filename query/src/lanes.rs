//! A fragment over many shards, on more than one thread.
//!
//! The thread that was called begins alone, since most questions are answered before another thread would have begun. Helpers
//! take over shards that nobody works on. Each thread sends what it has found, and the asking node merges that as it merges
//! the answers of nodes, so an answer never depends on timing.
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use trine_store::shard::ShardView;

use super::run_over;
use crate::error::{Error, Result};
use crate::fragment::{FragmentLimits, Sink};
use crate::memory::Charge;
use crate::traceql::source::{RowsSource, TraceSource};

/// Time for which one thread works on a fragment before others help.
const ALONE: Duration = Duration::from_micros(300);
/// Frames of the helpers that may wait.
const FRAMES_QUEUED: usize = 4;

/// State that the threads share.
struct Job {
    payload: Bytes,
    tenant: Arc<str>,
    shards: Vec<Arc<ShardView>>,
    limits: FragmentLimits,
    /// The next shard that nobody works on.
    next: AtomicUsize,
    /// For helpers that begin; `None` once the first thread has nothing left to do.
    sender: Mutex<Option<SyncSender<Sent>>>,
}

/// From a helper.
enum Sent {
    Frame(Bytes, Charge),
    Failed(Error),
}

pub(super) fn run(
    payload: &Bytes,
    tenant: &str,
    shards: &[Arc<ShardView>],
    limits: &FragmentLimits,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let (sender, receiver) = sync_channel(FRAMES_QUEUED);
    let job = Arc::new(Job {
        payload: payload.clone(),
        tenant: Arc::from(tenant),
        shards: shards.to_vec(),
        limits: limits.clone(),
        next: AtomicUsize::new(0),
        sender: Mutex::new(Some(sender)),
    });
    let own = over(&job, true, sink);
    drop(job.sender.lock().unwrap_or_else(PoisonError::into_inner).take());
    own?;
    // Ends once every helper that has begun is done.
    for sent in receiver {
        match sent {
            Sent::Frame(frame, held) => {
                drop(held);
                sink(frame)?;
            }
            Sent::Failed(error) => return Err(error),
        }
    }
    Ok(())
}

/// Works on shards until there is none left.
fn over(job: &Arc<Job>, calls_helpers: bool, sink: &mut Sink<'_>) -> Result<()> {
    let tenant = &job.tenant;
    let sources: Vec<RowsSource<'_>> = job.shards.iter().map(|s| RowsSource { view: &s.traces, tenant }).collect();
    #[expect(clippy::disallowed_methods, reason = "a query gets helpers once it has taken a while")]
    let started = Instant::now();
    let mut is_alone = calls_helpers;
    let mut next = || {
        let at = job.next.fetch_add(1, Ordering::Relaxed);
        let left = sources.len().saturating_sub(at + 1);
        if is_alone && left > 0 && started.elapsed() > ALONE {
            is_alone = false;
            let job = Arc::clone(job);
            job.limits.helpers.clone().run(left, move || help(&job));
        }
        sources.get(at).map(|source| source as &dyn TraceSource)
    };
    let done = run_over(&job.payload, &mut std::iter::from_fn(&mut next), &job.limits, sink);
    if done.is_err() {
        // The answer is lost, so the other threads begin no further shard.
        job.next.store(job.shards.len(), Ordering::Relaxed);
    }
    done
}

fn help(job: &Arc<Job>) {
    let sender = job.sender.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let Some(sender) = sender else { return };
    let mut sink = |frame: Bytes| {
        let held = job.limits.memory.charge(frame.len() as u64)?;
        sender.send(Sent::Frame(frame, held)).map_err(|_| Error::Canceled)
    };
    if let Err(error) = over(job, false, &mut sink) {
        // Nobody waits for the answer any more.
        drop(sender.send(Sent::Failed(error)));
    }
}
