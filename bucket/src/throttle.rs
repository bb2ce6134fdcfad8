//! The number of requests that a node has open. It halves when the store asks for fewer, and grows with each success.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

pub(crate) const OPEN_MAX: usize = 64;
/// Requests that were open together fail together. So the number stays for this time after it has halved.
const HOLD: Duration = Duration::from_secs(1);
const THROTTLED_FOR: Duration = Duration::from_secs(5);

pub(crate) struct Throttle {
    places: Semaphore,
    state: Mutex<State>,
}

struct State {
    max: usize,
    /// Places that are to go as soon as they are free.
    surplus: usize,
    halved_at: Option<Instant>,
}

impl State {
    fn has_halved_within(&self, time: Duration) -> bool {
        self.halved_at.is_some_and(|at| at.elapsed() < time)
    }
}

impl Default for Throttle {
    fn default() -> Self {
        Self {
            places: Semaphore::new(OPEN_MAX),
            state: Mutex::new(State { max: OPEN_MAX, surplus: 0, halved_at: None }),
        }
    }
}

impl Throttle {
    pub(crate) async fn enter(&self) -> Option<SemaphorePermit<'_>> {
        loop {
            let place = self.places.acquire().await.ok()?;
            let mut state = self.lock();
            if state.surplus == 0 {
                return Some(place);
            }
            state.surplus -= 1;
            place.forget();
        }
    }

    pub(crate) fn halve(&self) {
        let mut state = self.lock();
        if !state.has_halved_within(HOLD) {
            let half = state.max / 2;
            *state = State { max: state.max - half, surplus: state.surplus + half, halved_at: Some(Instant::now()) };
        }
    }

    pub(crate) fn grow(&self) {
        let mut state = self.lock();
        if state.max < OPEN_MAX && !state.has_halved_within(HOLD) {
            state.max += 1;
            self.places.add_permits(1);
        }
    }

    pub(crate) fn is_throttled(&self) -> bool {
        self.lock().has_halved_within(THROTTLED_FOR)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refusals_halve_the_open_requests_and_successes_bring_them_back() {
        let throttle = Throttle::default();
        let places = || {
            Vec::from_iter(std::iter::from_fn(|| tokio::task::coop::unconstrained(throttle.enter()).now_or_never()))
                .len()
        };
        for expected in [32, 16, 8, 4, 2, 1, 1] {
            throttle.halve();
            throttle.halve();
            throttle.grow();
            assert_eq!(places(), expected);
            tokio::time::advance(HOLD).await;
        }
        assert!(throttle.is_throttled());
        (0..100).for_each(|_| throttle.grow());
        assert_eq!(places(), OPEN_MAX);
    }
}
