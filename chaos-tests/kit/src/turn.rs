//! Turns on the machine, between threads and between processes.
//!
//! Debug nodes that starve each other of cores miss raft's timeouts. So the machine has three places: a single node takes
//! one, and a cluster of several nodes takes all. Only the holder of the door takes places, so single nodes cannot keep a
//! waiting cluster out.
use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::address::Claim;
use crate::until::{until, until_blocking};

const PLACES: usize = 3;
/// Longer than all other tests together.
const TIMEOUT: Duration = Duration::from_secs(4 * 3600);
const WHAT: &str = "a turn on the machine";

thread_local! {
    /// Places of the test on this thread.
    static HELD: RefCell<Weak<Vec<Claim>>> = const { RefCell::new(Weak::new()) };
}

/// The right to run nodes. It ends when its last clone is dropped.
///
/// A thread that has a turn gets the same one again at once, so a test never waits for itself. A turn does not grow: a
/// test that starts a single node and then a cluster begins with `Turn::take(3)`.
#[derive(Clone, Debug)]
pub struct Turn {
    _places: Arc<Vec<Claim>>,
}

impl Turn {
    /// Waits until the machine has room for so many nodes.
    pub async fn take(nodes_count: usize) -> Self {
        let mut waiter = Waiter::new("turn", nodes_count);
        until(WHAT, TIMEOUT, || std::future::ready(waiter.advance())).await
    }

    /// Blocks the thread until the machine has room for so many nodes.
    pub fn take_blocking(nodes_count: usize) -> Self {
        let mut waiter = Waiter::new("turn", nodes_count);
        until_blocking(WHAT, TIMEOUT, || waiter.advance())
    }
}

/// A test on its way to a turn.
struct Waiter<'a> {
    machine: &'a str,
    places_count: usize,
    door: Option<Claim>,
    places: Vec<Claim>,
}

impl<'a> Waiter<'a> {
    fn new(machine: &'a str, nodes_count: usize) -> Self {
        Self { machine, places_count: if nodes_count > 1 { PLACES } else { 1 }, door: None, places: Vec::new() }
    }

    fn advance(&mut self) -> Result<Turn, String> {
        if let Some(places) = HELD.with_borrow(Weak::upgrade) {
            return Ok(Turn { _places: places });
        }
        let places = Arc::new(self.take_places()?);
        HELD.set(Arc::downgrade(&places));
        Ok(Turn { _places: places })
    }

    fn take_places(&mut self) -> Result<Vec<Claim>, &'static str> {
        let machine = self.machine;
        if self.door.is_none() {
            self.door = Some(Claim::take(&format!("{machine}-door")).ok_or("another test is next")?);
        }
        let free = (0..PLACES).filter_map(|place| Claim::take(&format!("{machine}-{place}")));
        self.places.extend(free.take(self.places_count - self.places.len()));
        if self.places.len() < self.places_count {
            return Err("other tests run nodes");
        }
        self.door = None;
        Ok(std::mem::take(&mut self.places))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(test: &str) -> String {
        format!("{test}-{}", std::process::id())
    }

    #[test]
    fn three_single_nodes_run_at_once_and_none_overtakes_a_waiting_cluster() {
        let machine = machine("order");
        let mut running: Vec<_> = (0..3).map(|_| Waiter::new(&machine, 1).take_places().unwrap()).collect();
        assert!(Waiter::new(&machine, 1).take_places().is_err());

        let (mut cluster, mut late) = (Waiter::new(&machine, 3), Waiter::new(&machine, 1));
        while !running.is_empty() {
            assert!(cluster.take_places().is_err());
            running.pop();
            assert!(late.take_places().is_err());
        }
        let alone = cluster.take_places().unwrap();
        assert!(late.take_places().is_err());
        drop(alone);
        assert!(late.take_places().is_ok());
    }

    #[test]
    fn a_thread_shares_its_turn_until_the_last_holder_ends() {
        let machine = machine("shared");
        let first = Waiter::new(&machine, 3).advance().unwrap();
        let second = Waiter::new(&machine, 1).advance().unwrap();
        drop(first);
        assert!(Waiter::new(&machine, 1).take_places().is_err());
        drop(second);
        assert!(Waiter::new(&machine, 3).take_places().is_ok());
    }
}
