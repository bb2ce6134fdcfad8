//! Jobs on real threads. The scans never end by themselves, so any other answer proves that they have yielded.
use futures::FutureExt;
use futures::future::BoxFuture;

use super::*;

type Started = BoxFuture<'static, Result<()>>;

/// Enters a job, and leaves its future unread.
fn start(
    slots: &Slots,
    tenant: &str,
    task: Task,
    job: impl FnMut(&Arc<Turn>) -> Option<Result<()>> + Send + 'static,
) -> Started {
    let (slots, tenant) = (slots.clone(), Arc::<str>::from(tenant));
    let mut run = async move { slots.run(&tenant, &Account::unbounded(), task, job).await }.boxed();
    match (&mut run).now_or_never() {
        Some(ended) => std::future::ready(ended).boxed(),
        None => run,
    }
}

fn scan(turn: &Arc<Turn>) -> Option<Result<()>> {
    while check_turn(Instant::now()).is_ok() {
        std::thread::yield_now();
    }
    (!turn.is_trial()).then_some(Err(Error::Canceled))
}

async fn answer(slots: &Slots, job: Started) -> Result<()> {
    tokio::time::timeout(Duration::from_secs(60), job).await.unwrap_or_else(|_| panic!("{:?}", slots.report()))
}

fn until(slots: &Slots, holds: impl Fn(&[(Seat, Phase)]) -> bool) {
    let began = Instant::now();
    loop {
        let jobs: Vec<_> = slots.lock().0.queue.entries().map(|entry| (entry.seat, entry.phase)).collect();
        if holds(&jobs) {
            return;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "{jobs:?}");
        std::thread::yield_now();
    }
}

#[tokio::test]
async fn small_jobs_pass_endless_ones_which_end_with_their_callers() {
    for task in [Task::Fragment, Task::Evaluation] {
        let slots = Slots::new(1);
        let scans = ["a", "a", "b", "b", "c"].map(|tenant| start(&slots, tenant, task, scan));
        until(&slots, |jobs| jobs.iter().any(|job| job.1 == Phase::Paused));
        for tenant in ["quiet", "a"] {
            answer(&slots, start(&slots, tenant, task, |_| Some(Ok(())))).await.unwrap();
        }
        drop(scans);
        until(&slots, |jobs| jobs.is_empty());
    }
}

#[tokio::test]
async fn a_stalled_reader_holds_neither_slot_nor_seat() {
    let slots = Slots::new(1);
    let (read, mut reading) = oneshot::channel::<()>();
    let deadline = Instant::now() + Duration::from_secs(60);
    let stalled =
        start(&slots, "a", Task::Fragment, move |turn| Some(turn.wait_for_reader(deadline, &mut reading).map(drop)));
    let needs_seat = start(&slots, "a", Task::Fragment, |turn| (!turn.is_trial()).then_some(Ok(())));
    answer(&slots, needs_seat).await.unwrap();
    until(&slots, |jobs| jobs == [(Seat::Parked, Phase::Away)]);
    read.send(()).unwrap();
    answer(&slots, stalled).await.unwrap();
}

#[tokio::test]
async fn a_refusal_names_the_pool_and_is_counted() {
    let slots = Slots::new(1);
    let scans: Vec<_> = (0..70).map(|_| start(&slots, "a", Task::Fragment, scan)).collect();
    let first = futures::future::select_all(scans).map(|(ended, ..)| ended);
    let refusal = answer(&slots, first.boxed()).await.unwrap_err().to_string();
    assert!(refusal.contains("query slots"), "{refusal}");
    assert!(slots.report().tenants["a"].refusals >= 4, "{:?}", slots.report());
}

#[tokio::test]
async fn a_panic_and_a_slot_that_was_not_free_leave_nothing_behind() {
    let (slots, tenant, memory) = (Slots::new(1), Arc::<str>::from("a"), Account::unbounded());
    let ended = answer(&slots, start(&slots, "a", Task::Fragment, |_| panic!("on purpose"))).await;
    assert!(matches!(ended, Err(Error::Execution { .. })), "{ended:?}");
    let taken = [(); 2].map(|()| slots.free_slot(&tenant, &memory));
    assert!(matches!(taken, [Some(_), None]));
    drop(taken);
    assert_eq!(slots.lock().0.queue.entries().count(), 0);
}
