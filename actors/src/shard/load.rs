//! Bytes a second over the last time: of entries that a replica applies, and of data that a node copies.
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Time over which the load of a shard is an average.
const WINDOW: Duration = Duration::from_secs(600);
/// A shorter interval tells too little.
const INTERVAL_LEAST: Duration = Duration::from_millis(500);

/// Counts bytes, and tells their rate.
#[derive(Debug)]
pub struct Load {
    /// Time over which the rate is an average. Older bytes count less and less.
    window: Duration,
    bytes: AtomicU64,
    average: Mutex<Average>,
}

impl Default for Load {
    fn default() -> Self {
        Self::over(WINDOW)
    }
}

#[derive(Debug)]
struct Average {
    at: Instant,
    bytes: u64,
    per_second: f64,
    /// Time that the average is over, up to the window.
    age: Duration,
}

impl Default for Average {
    fn default() -> Self {
        Self { at: Instant::now(), bytes: 0, per_second: 0.0, age: Duration::ZERO }
    }
}

impl Average {
    fn update(&mut self, now: Instant, bytes: u64, window: Duration) {
        let interval = now.duration_since(self.at);
        if interval < INTERVAL_LEAST {
            return;
        }
        self.age = (self.age + interval).min(window);
        let part = (interval.as_secs_f64() / self.age.as_secs_f64()).min(1.0);
        let rate = bytes.saturating_sub(self.bytes) as f64 / interval.as_secs_f64();
        self.per_second += part * (rate - self.per_second);
        (self.at, self.bytes) = (now, bytes);
    }
}

impl Load {
    pub(super) fn over(window: Duration) -> Self {
        Self { window, bytes: AtomicU64::new(0), average: Mutex::default() }
    }

    pub(super) fn add(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Bytes a second.
    pub fn per_second(&self) -> f64 {
        let mut average = self.average.lock().unwrap_or_else(PoisonError::into_inner);
        average.update(Instant::now(), self.bytes.load(Ordering::Relaxed), self.window);
        average.per_second
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_follows_the_last_minutes() {
        let (mut average, mut bytes) = (Average::default(), 0);
        let mut run = |seconds: u64, rate: u64| {
            for _ in 0..seconds / 5 {
                bytes += rate * 5;
                let now = average.at + Duration::from_secs(5);
                average.update(now, bytes, WINDOW);
            }
            average.per_second
        };
        assert!((run(10, 1000) - 1000.0).abs() < 1.0, "it needs no time to start");
        assert!((run(3600, 1000) - 1000.0).abs() < 1.0);
        let soon = run(60, 2000);
        assert!((1050.0..1150.0).contains(&soon), "{soon}");
        assert!(run(3600, 2000) > 1990.0);
    }
}
