//! Sweeps beside uploads, evictions, moves, splits, backups, restores, copied disks and clock jumps, in seeded orders.
//!
//! The sweep, the tier's metadata and the shards' tables of objects are the real ones. Raft, the bucket and the other
//! tasks are models. Any task may be paused for long. `TRINE_TIER_SEEDS` sets the number of seeds.

mod model;
mod tasks;
mod world;

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Waker};

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use rand::RngExt;

pub(crate) use self::model::entry;
use self::model::{DELAY_MS, Model, Without};
use self::tasks::Task;

const STEPS: usize = 600;
const TASKS_MAX: usize = 6;

struct Running {
    cluster: usize,
    paused_until: usize,
    work: LocalBoxFuture<'static, ()>,
}

impl Running {
    fn step(&mut self) -> bool {
        self.work.poll_unpin(&mut Context::from_waker(Waker::noop())).is_ready()
    }
}

/// Returns the number of deleted objects, or the invariant that broke.
fn run(seed: u64, without: Without) -> Result<usize, model::Violation> {
    let model = Rc::new(RefCell::new(Model::new(seed, without)));
    let draw = |end: usize| model.borrow_mut().rng.random_range(0..end);
    let mut running: Vec<Running> = Vec::new();
    for step in 0..STEPS {
        let cluster = model.borrow_mut().any_cluster();
        let task = Task { model: model.clone(), cluster };
        let work = match draw(if running.len() < TASKS_MAX { 60 } else { 40 }) {
            0..24 => {
                model.borrow_mut().change_something(cluster);
                None
            }
            40..48 => Some(task.upload().boxed_local()),
            48..51 => Some(task.sweep().boxed_local()),
            51..53 => Some(task.back_up().boxed_local()),
            53 => Some(task.query().boxed_local()),
            54 => Some(task.split().boxed_local()),
            55 => Some(task.restore().boxed_local()),
            _ => None,
        };
        running.extend(work.map(|work| Running { cluster, paused_until: 0, work }));
        running.retain_mut(|task| {
            if !model.borrow().clusters.contains_key(&task.cluster) {
                return false;
            }
            if step < task.paused_until {
                return true;
            }
            if draw(40) == 0 {
                task.paused_until = step + draw(STEPS / 3);
                return true;
            }
            !task.step()
        });
        model.borrow().check()?;
    }
    model.borrow_mut().stop_copy();
    running.retain(|task| model.borrow().clusters.contains_key(&task.cluster));
    while !running.is_empty() {
        running.retain_mut(|task| !task.step());
        model.borrow().check()?;
    }
    // Two sweeps release a pin, and two more delete its objects.
    for _ in 0..4 {
        model.borrow_mut().calm_down();
        let clusters = Vec::from_iter(model.borrow().clusters.keys().copied());
        for cluster in clusters {
            let mut sweep = Running {
                cluster,
                paused_until: 0,
                work: Task { model: model.clone(), cluster }.sweep().boxed_local(),
            };
            while !sweep.step() {}
        }
        model.borrow_mut().now_ms += DELAY_MS;
    }
    let model = model.borrow();
    model.check().and_then(|()| model.check_clean()).map(|()| model.deleted.len())
}

#[test]
fn no_named_object_is_ever_missing_and_garbage_goes_in_the_end() {
    let seeds = std::env::var("TRINE_TIER_SEEDS").map_or(200, |count| count.parse().unwrap());
    let deleted: usize = (0..seeds)
        .map(|seed| run(seed, Without::Nothing).unwrap_or_else(|broken| panic!("seed {seed}: {broken}")))
        .sum();
    assert!(deleted as u64 > 10 * seeds, "only {deleted} objects were deleted");
}

#[test]
fn each_step_of_the_sweep_is_needed() {
    for without in Without::STEPS {
        let failure = (0..10_000).find_map(|seed| Some((seed, run(seed, without).err()?)));
        println!("without {without:?}: {failure:?}");
        assert!(failure.is_some(), "no seed fails without {without:?}");
    }
}
