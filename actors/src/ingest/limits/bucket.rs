//! A token bucket that may be overdrawn by one request. Pure: the time comes in.
use std::time::Duration;

use tokio::time::Instant;

/// Time over which use is averaged.
const USE_SECONDS: f64 = 10.0;

/// A rate, and the amount that may come at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rate {
    pub(super) per_second: u64,
    pub(super) burst: u64,
}

impl Rate {
    /// The part of one node among `nodes`.
    pub(super) fn part(self, nodes: u64) -> Self {
        Self { per_second: (self.per_second / nodes).max(1), burst: (self.burst / nodes).max(1) }
    }
}

/// The account of one rate.
///
/// A request passes while the account is not overdrawn, however large the request is. So a batch larger than the burst passes, too,
/// and the next one waits until the rate has made up for it.
#[derive(Debug)]
pub(super) struct Bucket {
    /// The rate of the latest look.
    rate: Rate,
    level: f64,
    filled: Instant,
    /// Amount a second, lately.
    used_per_second: f64,
}

impl Bucket {
    /// An account that nobody has used since a time at which it may have been empty.
    pub(super) fn new(rate: Rate, since: Instant) -> Self {
        Self { rate, level: 0.0, filled: since, used_per_second: 0.0 }
    }

    fn fill(&mut self, rate: Rate, now: Instant) {
        let seconds = now.saturating_duration_since(self.filled).as_secs_f64();
        self.rate = rate;
        self.filled = self.filled.max(now);
        self.level = (self.level + seconds * rate.per_second as f64).min(rate.burst as f64);
        self.used_per_second *= (-seconds / USE_SECONDS).exp();
    }

    /// Time until a request may pass; `None` if it may now.
    pub(super) fn pause(&mut self, rate: Rate, now: Instant) -> Option<Duration> {
        self.fill(rate, now);
        (self.level < 0.0).then(|| Duration::from_secs_f64(-self.level / rate.per_second as f64))
    }

    /// Takes a request's amount, or says how long the request must wait.
    pub(super) fn take(&mut self, rate: Rate, amount: u64, now: Instant) -> Result<(), Duration> {
        if let Some(pause) = self.pause(rate, now) {
            return Err(pause);
        }
        self.charge(rate, amount, now);
        Ok(())
    }

    /// Takes an amount that has passed already.
    pub(super) fn charge(&mut self, rate: Rate, amount: u64, now: Instant) {
        self.fill(rate, now);
        self.level -= amount as f64;
        self.used_per_second += amount as f64 / USE_SECONDS;
    }

    /// Amount a second over the last seconds.
    pub(super) fn used_per_second(&self, now: Instant) -> u64 {
        let seconds = now.saturating_duration_since(self.filled).as_secs_f64();
        (self.used_per_second * (-seconds / USE_SECONDS).exp()).round() as u64
    }

    /// Whether the account can be forgotten, because it is full again.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        let idle = now.saturating_duration_since(self.filled);
        let level = self.level + idle.as_secs_f64() * self.rate.per_second as f64;
        level >= self.rate.burst as f64 && idle > Duration::from_secs(60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients that send again after the pause they are told get the rate, whatever the size of their requests.
    #[test]
    fn the_rate_holds_over_any_ten_seconds() {
        let rate = Rate { per_second: 1_000, burst: 1_000 };
        for request in [1u64, 100, 900, 4_000] {
            let (start, mut taken) = (Instant::now(), Vec::new());
            let mut bucket = Bucket::new(rate, start);
            let mut at_ms = 0u64;
            while at_ms < 60_000 {
                match bucket.take(rate, request, start + Duration::from_millis(at_ms)) {
                    Ok(()) => taken.push(at_ms),
                    Err(pause) => at_ms += (pause.as_millis() as u64).max(1),
                }
            }
            for from_ms in (0..50_000).step_by(500) {
                let within = taken.iter().filter(|at| (from_ms..from_ms + 10_000).contains(*at)).count() as u64;
                let amount = within * request;
                assert!(
                    (9_000 - request.min(1_000)..=11_000 + request).contains(&amount),
                    "{request}: {amount} from {from_ms}"
                );
            }
            let used = bucket.used_per_second(start + Duration::from_millis(at_ms));
            assert!((600..=1_400).contains(&used), "{request}: {used}");
        }
    }

    #[test]
    fn what_was_not_used_comes_at_once_up_to_the_burst() {
        let rate = Rate { per_second: 10, burst: 25 };
        let start = Instant::now();
        let mut bucket = Bucket::new(rate, start);
        let later = start + Duration::from_secs(100);
        let passed = (0..100).filter(|_| bucket.take(rate, 5, later).is_ok()).count();
        assert_eq!(passed, 6, "five of the burst, and one that overdraws");
        assert_eq!(bucket.pause(rate, later), Some(Duration::from_millis(500)));
        assert!(!bucket.is_idle(later) && bucket.pause(rate, later + Duration::from_secs(1)).is_none());
        assert!(bucket.is_idle(later + Duration::from_secs(62)));
        assert_eq!(rate.part(3), Rate { per_second: 3, burst: 8 });
    }
}
