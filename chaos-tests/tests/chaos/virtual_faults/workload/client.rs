//! The only client of a tenant. It draws operations, and carries them out one after the other.
use std::cell::RefCell;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;
use trine_store::model::Signal;

use super::features::Feature;
use super::model::Model;
use super::operations::{cancel, delete, expire, keep, resend, write};
use super::world::World;

const OPERATIONS: usize = 7;
/// The pauses spread the operations over the faults of a run.
const PAUSE_MS_MAX: u32 = 2_000;

#[derive(Clone, Copy)]
enum Operation {
    Write,
    Delete(Signal),
    Hide(Signal),
    Cancel,
    CancelAtLastMoment(Signal),
    Resend,
    Keep,
    Expire,
}

pub(crate) struct Client {
    pub(super) tenant: &'static str,
    pub(super) model: RefCell<Model>,
    rng: RefCell<StdRng>,
}

impl Client {
    pub(super) fn new(tenant: &'static str, seed: u64) -> Self {
        Self { tenant, model: RefCell::default(), rng: RefCell::new(StdRng::seed_from_u64(seed)) }
    }

    /// Draws a number below `end`.
    pub(super) fn draw(&self, end: u32) -> u32 {
        self.rng.borrow_mut().random_range(0..end)
    }

    /// The numbers of all items.
    pub(super) fn numbers(&self) -> Vec<u32> {
        self.model.borrow().items.iter().map(|item| item.number).collect()
    }

    /// Draws a third of the items, whatever their state is. So deletions overlap.
    pub(super) fn some_numbers(&self) -> Vec<u32> {
        let all = self.numbers();
        all.sample(&mut *self.rng.borrow_mut(), all.len().div_ceil(3)).copied().collect()
    }

    pub(super) async fn work(&self, world: &World) -> Option<()> {
        for _ in 0..OPERATIONS {
            sleep(Duration::from_millis(self.draw(PAUSE_MS_MAX).into())).await;
            match self.choose(world) {
                Operation::Write => write::new_items(world, self).await?,
                Operation::Delete(signal) => delete::for_good(world, self, signal, self.some_numbers()).await?,
                Operation::Hide(signal) => cancel::hide(world, self, signal, self.some_numbers()).await?,
                Operation::Cancel => cancel::all(world, self).await?,
                Operation::CancelAtLastMoment(signal) => cancel::at_last_moment(world, self, signal).await?,
                Operation::Resend => resend::last_deletion(world, self).await?,
                Operation::Keep => keep::add_rule(world, self).await?,
                Operation::Expire => expire::old_items(world, self).await?,
            }
        }
        Some(())
    }

    fn choose(&self, world: &World) -> Operation {
        let model = self.model.borrow();
        // Each operation has its weight and its condition.
        let mut table = vec![
            (Operation::Write, 2, true),
            (Operation::Delete(Signal::Metrics), 2, world.has(Feature::DeleteSeries)),
            (Operation::Cancel, 2, !model.cancellable.is_empty()),
            (Operation::Resend, 2, world.has(Feature::Resend) && !model.removals.is_empty()),
            (Operation::Keep, 3, world.has(Feature::Keep) && model.rules_count < 2),
            (Operation::Expire, 2, world.has(Feature::Expiry) && !model.has_expired),
        ];
        for (signal, feature) in [(Signal::Logs, Feature::DeleteLines), (Signal::Traces, Feature::DeleteTraces)] {
            let may_cancel = world.has(feature) && world.has(Feature::Cancel);
            table.push((Operation::Delete(signal), 2, world.has(feature)));
            table.push((Operation::Hide(signal), 2, may_cancel));
            table.push((Operation::CancelAtLastMoment(signal), 1, may_cancel));
        }
        let lots = Vec::from_iter(table.iter().filter(|row| row.2).flat_map(|row| std::iter::repeat_n(row.0, row.1)));
        lots[self.draw(lots.len() as u32) as usize]
    }
}
