//! Moves a request off the threads of the runtime once it turns out to be large.
//!
//! A request decodes, merges, sorts, renders and drops its data between its awaits, and nothing tells its size beforehand. So
//! [`run`] polls it in place, and [`weigh`] counts its data on arrival. From [`INLINE_BYTES_MAX`] on, each poll is one
//! [`off_thread`]. The limit is lower on a contended node. A request that waits holds no thread.
use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::error::Result;
use crate::scatter::QueryContext;
use crate::slots::check_turn;
use crate::stop::off_thread;

/// Data that a request may handle on a thread of the runtime. Frames of small series take tens of ms.
pub const INLINE_BYTES_MAX: u64 = 1 << 20;
/// The same while others want the cores. The runtime polls dozens of requests in a row before it looks at its sockets.
const CONTENDED_BYTES_MAX: u64 = 64 << 10;

thread_local! {
    /// The state of the request that this thread polls right now. A `Context` has no room for it.
    static POLLED: RefCell<Option<Weight>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Weight {
    bytes: u64,
    has_moved: bool,
    /// The latest query of a large request. The polls take its turns.
    ctx: Option<QueryContext>,
}

struct Request<T> {
    /// `None` after the end.
    work: Option<BoxFuture<'static, T>>,
    outcome: Option<std::thread::Result<T>>,
    weight: Weight,
}

/// Awaits a request, and passes its panic on.
pub async fn run<T: Send + 'static>(work: BoxFuture<'static, T>) -> T {
    let mut request = Request { work: Some(work), outcome: None, weight: Weight::default() };
    poll_fn(|context| {
        request.poll(context);
        if request.work.is_none() || request.weight.bytes > INLINE_BYTES_MAX { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    let outcome = match request.outcome.take() {
        Some(outcome) => outcome,
        None => Box::pin(finish(request)).await,
    };
    outcome.unwrap_or_else(|panic| resume_unwind(panic))
}

/// Announces data that the caller is about to handle. A large request goes on in its tenant's turn, as after [`check`].
/// Does nothing outside of [`run`].
pub async fn weigh(ctx: &QueryContext, bytes: u64) -> Result<()> {
    add(Some(ctx), bytes).await;
    check()
}

/// Announces work that is long whatever its data are.
pub async fn leave(ctx: &QueryContext) -> Result<()> {
    weigh(ctx, u64::MAX).await
}

/// Announces data that belong to no query, and so have no turn.
pub async fn weigh_without_turn(bytes: u64) {
    add(None, bytes).await;
}

/// Lets other tenants have the core of a request that has moved. Fails if its client has left, or its account must yield.
///
/// It knows no deadline, so an answer that was found in time is still rendered.
#[expect(clippy::disallowed_methods, reason = "turns are measured in real time")]
pub fn check() -> Result<()> {
    check_turn(Instant::now())
}

async fn add(ctx: Option<&QueryContext>, bytes: u64) {
    let must_move = |weight: &mut Option<Weight>| {
        let Some(weight) = weight else { return false };
        weight.bytes = weight.bytes.saturating_add(bytes);
        let is_medium = (CONTENDED_BYTES_MAX + 1..=INLINE_BYTES_MAX).contains(&weight.bytes);
        if is_medium && ctx.is_some_and(|ctx| ctx.slots.is_contended()) {
            weight.bytes = u64::MAX;
        }
        let is_large = weight.bytes > INLINE_BYTES_MAX;
        if is_large && ctx.is_some() {
            // A poll that has begun without a turn must end, so that the next one gets it.
            weight.has_moved &= weight.ctx.is_some();
            weight.ctx = ctx.cloned();
        }
        is_large && !weight.has_moved
    };
    poll_fn(|context| {
        if !POLLED.with_borrow_mut(must_move) {
            return Poll::Ready(());
        }
        // A combinator polls only the children that were woken.
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

impl<T> Request<T> {
    fn poll(&mut self, context: &mut Context<'_>) {
        let Some(work) = &mut self.work else { return };
        let outer = POLLED.replace(Some(std::mem::take(&mut self.weight)));
        let polled = catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)));
        self.weight = POLLED.replace(outer).unwrap_or_default();
        self.outcome = match polled {
            Ok(Poll::Pending) => return,
            Ok(Poll::Ready(value)) => Some(Ok(value)),
            Err(panic) => Some(Err(panic)),
        };
        self.work = None;
    }
}

/// Polls a request on other threads until its end.
async fn finish<T: Send + 'static>(request: Request<T>) -> std::thread::Result<T> {
    let mut ctx = request.weight.ctx.clone();
    let mut moved = Moved { request: Arc::new(Mutex::new(request)), has_ended: false };
    let woken = Arc::new(Woken(Notify::new()));
    loop {
        let (request, waker) = (moved.request.clone(), Waker::from(woken.clone()));
        let poll = move || -> Result<()> {
            let mut request = request.lock().unwrap_or_else(PoisonError::into_inner);
            request.weight.has_moved = true;
            request.poll(&mut Context::from_waker(&waker));
            Ok(())
        };
        let had_turn = match &ctx {
            Some(ctx) => off_thread(ctx, poll.clone()).await.is_ok(),
            None => false,
        };
        // A query that must yield may get no turn. The request must still see that, and answer in its own words.
        if !had_turn {
            drop(tokio::task::spawn_blocking(poll).await);
        }
        if let Some(outcome) = moved.outcome(&mut ctx) {
            return outcome;
        }
        woken.0.notified().await;
    }
}

/// A request off the runtime. Its data are freed there, too, if its client leaves.
struct Moved<T: Send + 'static> {
    request: Arc<Mutex<Request<T>>>,
    has_ended: bool,
}

impl<T: Send + 'static> Moved<T> {
    /// Also sets the query for the next turn.
    fn outcome(&mut self, ctx: &mut Option<QueryContext>) -> Option<std::thread::Result<T>> {
        let mut request = self.request.lock().unwrap_or_else(PoisonError::into_inner);
        ctx.clone_from(&request.weight.ctx);
        self.has_ended = request.work.is_none();
        request.outcome.take()
    }
}

impl<T: Send + 'static> Drop for Moved<T> {
    fn drop(&mut self) {
        if !self.has_ended
            && let Ok(runtime) = Handle::try_current()
        {
            let request = self.request.clone();
            drop(runtime.spawn_blocking(move || request.lock().unwrap_or_else(PoisonError::into_inner).work = None));
        }
    }
}

struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{ThreadId, current};
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::*;
    use crate::memory::Account;
    use crate::scatter::Restrictions;
    use crate::slots::Slots;

    fn context(timeout_s: u64) -> QueryContext {
        QueryContext::new(
            "t".into(),
            Restrictions::NONE,
            Instant::now() + Duration::from_secs(timeout_s),
            Account::unbounded(),
        )
    }

    #[tokio::test]
    async fn only_a_large_request_leaves_the_runtime_and_it_ends_also_past_its_deadline() {
        for ctx in [context(60), context(0)] {
            let threads = run(Box::pin(async move {
                let mut threads = Vec::new();
                for bytes in [INLINE_BYTES_MAX, 1, 0] {
                    weigh(&ctx, bytes).await.unwrap();
                    threads.push(current().id());
                    tokio::task::yield_now().await;
                }
                threads
            }));
            let is_inline: Vec<bool> = threads.await.iter().map(|id| *id == current().id()).collect();
            assert_eq!(is_inline, [true, false, false]);
        }
    }

    #[tokio::test]
    async fn a_medium_request_leaves_the_runtime_of_a_shared_node() {
        let ctx = QueryContext { slots: Slots::new(2), ..context(60) };
        let _others = ["a", "b"].map(|tenant| ctx.slots.free_slot(&tenant.into(), &ctx.memory).unwrap());
        let threads = run(Box::pin(async move {
            weigh(&ctx, CONTENDED_BYTES_MAX).await.unwrap();
            let small = current().id();
            weigh(&ctx, 1).await.unwrap();
            [small, current().id()]
        }));
        assert_eq!(threads.await.map(|id| id == current().id()), [true, false]);
    }

    #[tokio::test]
    async fn a_large_request_without_a_client_is_freed_off_the_runtime() {
        struct Data(Option<oneshot::Sender<ThreadId>>);
        impl Drop for Data {
            fn drop(&mut self) {
                self.0.take().unwrap().send(current().id()).unwrap();
            }
        }
        let ((free, freed), (leaves, left)) = (oneshot::channel(), oneshot::channel());
        let request = tokio::spawn(run(Box::pin(async move {
            let _data = Data(Some(free));
            leave(&context(60)).await.unwrap();
            leaves.send(()).unwrap();
            std::future::pending::<()>().await;
        })));
        left.await.unwrap();
        request.abort();
        assert_ne!(freed.await.unwrap(), current().id());
    }
}
