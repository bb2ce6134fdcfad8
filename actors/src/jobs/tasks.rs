//! The tasks of one job: one follows the wanted keys, and one for each key takes the steps.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use trine_query::panics;

use super::provoke::{beside_task, provoke_once};
use super::{Backoff, Job, Next, Situation, Worker};

type Wanted<K> = Box<dyn Fn(&Situation) -> Vec<K> + Send + Sync>;
type NewWorker<K, W> = Arc<dyn Fn(K) -> W + Send + Sync>;

/// Keeps one task for each wanted key.
pub(super) async fn follow_keys<K, W: Worker>(
    job: Job,
    mut situation: watch::Receiver<Situation>,
    wanted: Wanted<K>,
    worker: NewWorker<K, W>,
) where
    K: Clone + Debug + Ord + Send + Sync + 'static,
{
    // Each task has a set of its own, because a set aborts its tasks when it is dropped.
    let mut running = BTreeMap::<(u64, K), JoinSet<()>>::new();
    let mut backoff = job.backoff("");
    loop {
        let looked = panics::contain(|| {
            let now = situation.borrow_and_update().clone();
            provoke_once("keys", &job, &now.meta);
            now.admit(job.spec()).map(|term| BTreeSet::from_iter(wanted(&now).into_iter().map(|key| (term, key))))
        });
        let Ok(admitted) = looked else {
            // The tasks might outlive their leadership otherwise.
            end_others(&mut running, &BTreeSet::new()).await;
            sleep(backoff.panicked()).await;
            continue;
        };
        job.set_hindrance(admitted.as_ref().err().copied());
        let keys = admitted.unwrap_or_default();
        // Old tasks end first, so that two tasks of this node never work on the same thing.
        end_others(&mut running, &keys).await;
        for (term, key) in keys {
            running.entry((term, key.clone())).or_insert_with(|| {
                let mut task = JoinSet::new();
                task.spawn(work(job.clone(), situation.clone(), key, worker.clone()));
                task
            });
        }
        tokio::select! {
            biased;
            changed = situation.changed() => if changed.is_err() { return },
            () = job.woken() => {}
        }
    }
}

async fn end_others<K: Ord>(running: &mut BTreeMap<K, JoinSet<()>>, wanted: &BTreeSet<K>) {
    for (key, mut task) in std::mem::take(running) {
        if wanted.contains(&key) {
            running.insert(key, task);
        } else {
            task.shutdown().await;
        }
    }
}

/// Works on one key, with a new worker after each panic.
async fn work<K: Clone + Debug, W: Worker>(
    job: Job,
    mut situation: watch::Receiver<Situation>,
    key: K,
    worker: NewWorker<K, W>,
) {
    // The key of a job with one task is `()`, which says nothing.
    let mut backoff = job.backoff(if size_of::<K>() == 0 { String::new() } else { format!("{key:?}") });
    loop {
        let steps = async {
            let _counted = job.count_task();
            let hook = beside_task(&job, situation.clone());
            // The loops of services are large, and each future around them would copy them on the stack.
            let steps = Box::pin(take_steps(worker(key.clone()), &mut situation, &mut backoff));
            tokio::select! {
                biased;
                () = steps => {}
                () = hook => {}
            }
        };
        if panics::contain_async(steps).await.is_ok() {
            return;
        }
        sleep(backoff.panicked()).await;
    }
}

async fn take_steps(mut worker: impl Worker, situation: &mut watch::Receiver<Situation>, backoff: &mut Backoff) {
    loop {
        // The step may miss a change that comes while it runs, so such a change counts for `OnChange`.
        situation.mark_unchanged();
        let next = match worker.step().await {
            Ok(next) => {
                backoff.succeed();
                next
            }
            Err(failure) => Next::After(backoff.fail(failure)),
        };
        match next {
            // A step that never waits could not be aborted otherwise.
            Next::Now => tokio::task::yield_now().await,
            Next::After(pause) => sleep(pause).await,
            Next::OnChange => {
                if situation.changed().await.is_err() {
                    return;
                }
            }
            Next::Never => return,
        }
    }
}
