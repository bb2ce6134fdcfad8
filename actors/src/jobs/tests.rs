//! The frame under a paused clock. A sleep there returns once all tasks have nothing left to do.
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::sleep;
use trine_protocol::admin::JobState;

use super::*;
use crate::meta::MetaState;

const SPEC: JobSpec = JobSpec::always("test");
const SECOND: Duration = Duration::from_secs(1);

fn frame() -> (Jobs, watch::Sender<Situation>) {
    let (sender, situation) = watch::channel(Situation::default());
    (Jobs { board: Arc::new(Board::new("a")), situation, tasks: Mutex::default() }, sender)
}

/// Starts a job whose outcome follows from the number of earlier steps. Returns that number.
fn counting(jobs: &Jobs, spec: JobSpec, outcome: fn(usize) -> Result<Next, Failure>) -> Arc<AtomicUsize> {
    let steps = Arc::new(AtomicUsize::new(0));
    let counted = steps.clone();
    jobs.repeat(spec, move || std::future::ready(outcome(counted.fetch_add(1, Ordering::Relaxed))));
    steps
}

#[tokio::test(start_paused = true)]
async fn a_job_follows_level_and_term() {
    let (jobs, situation) = frame();
    let spec = JobSpec { owner: Owner::MetadataLeader, level: Level::THIRD, ..SPEC };
    let steps = counting(&jobs, spec, |_| Ok(Next::After(3600 * SECOND)));
    for (meta_term, level, expected) in [
        (None, Level::SECOND, (JobState::NotLeader, 0, 0)),
        (Some(1), Level::SECOND, (JobState::WaitsForUpgrade, 0, 0)),
        (Some(1), Level::THIRD, (JobState::Running, 1, 1)),
        (Some(1), Level::FOURTH, (JobState::Running, 1, 1)),
        (Some(3), Level::FOURTH, (JobState::Running, 1, 2)),
        (None, Level::FOURTH, (JobState::NotLeader, 0, 2)),
    ] {
        let meta = Arc::new(MetaState { level, ..MetaState::default() });
        situation.send_replace(Situation { meta, led: Vec::new(), meta_term });
        sleep(SECOND).await;
        let status = jobs.job(spec).status();
        assert_eq!((status.state, status.tasks, steps.load(Ordering::Relaxed)), expected, "{meta_term:?} {level:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiting_job_takes_one_step_for_a_change_and_a_finished_one_none() {
    let (jobs, situation) = frame();
    let steps = counting(&jobs, SPEC, |step| Ok([Next::Now, Next::OnChange, Next::Never][step]));
    for expected in [2, 3, 3] {
        sleep(3600 * SECOND).await;
        assert_eq!(steps.load(Ordering::Relaxed), expected);
        situation.send_replace(Situation::default());
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_and_their_problems_end_with_their_keys_and_with_the_frame() {
    let (jobs, _situation) = frame();
    let (keys, wanted) = watch::channel(vec![1u32, 2]);
    let step =
        |key: u32| std::future::ready(if key == 1 { Ok(Next::OnChange) } else { Err(Failure::new("no").lasting()) });
    jobs.each(SPEC, move |_| wanted.borrow().clone(), step);
    let job = jobs.job(SPEC);
    sleep(SECOND).await;
    assert_eq!((job.status().tasks, job.status().problem), (2, Some("2: no".to_owned())));
    keys.send_replace(vec![1]);
    job.wake();
    sleep(SECOND).await;
    assert_eq!((job.status().tasks, job.status().problem), (1, None));
    drop(jobs);
    sleep(SECOND).await;
    assert_eq!(job.status().tasks, 0);
}

#[tokio::test(start_paused = true)]
async fn a_failure_shows_once_it_lasts_and_ends_with_a_success() {
    let (jobs, _situation) = frame();
    counting(&jobs, SPEC, |step| if step < 60 { Err(Failure::new("€".repeat(999))) } else { Ok(Next::OnChange) });
    for (seconds, expected) in
        [(10, (JobState::Running, None)), (20, (JobState::Failing, Some(1023))), (3600, (JobState::Running, None))]
    {
        sleep(SECOND * seconds).await;
        let status = jobs.job(SPEC).status();
        assert_eq!((status.state, status.problem.as_ref().map(String::len)), expected, "{status:?}");
    }
    let status = jobs.job(SPEC).status();
    assert!(status.failures == 60 && status.last_success_unix_ms.is_some(), "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn a_restart_leaves_no_child_behind() {
    let (jobs, _situation) = frame();
    let children = watch::Sender::new(());
    jobs.supervise_with(SPEC, children.clone(), |children: watch::Sender<()>, job: Job| async move {
        let (mut tasks, mut alive) = (JoinSet::new(), children.subscribe());
        tasks.spawn(async move { alive.changed().await });
        assert!(job.status().panics >= 3, "a panic on purpose");
        tasks.join_next().await;
    });
    sleep(60 * SECOND).await;
    let status = jobs.job(SPEC).status();
    assert_eq!((status.panics, status.tasks, children.receiver_count()), (3, 1, 1));
}

#[tokio::test(start_paused = true)]
async fn jitter_differs_between_nodes_and_not_between_runs() {
    let pauses = |node: &str| {
        let mut backoff = Board::new(node).job(SPEC).backoff("key");
        [(); 8].map(|()| backoff.fail(Failure::new("no")))
    };
    let first = pauses("a");
    assert_eq!(first, pauses("a"));
    assert_ne!(first, pauses("b"));
}
