//! Series that a receiver has refused with all of their request. Later stretches need not search for them again.
use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

/// Each one costs a request from time to time. The table takes about 0.5 MiB then.
const SERIES_MAX: usize = 10_000;
/// A series then gets a request of its own again, because the receiver may accept it by now.
const TOGETHER_FOR: Duration = Duration::from_secs(5 * 60);
const FORGET_AFTER: Duration = Duration::from_secs(3600);

/// The requests that a series travels in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    Good,
    /// One refusal may be about one sample. So the series gets its own request, where it cannot harm or be harmed.
    Alone,
    /// It shares requests with other series that were refused twice in a row.
    Refused,
}

#[derive(Default)]
pub(super) struct Suspects {
    by_hash: HashMap<u64, (Standing, Instant)>,
}

impl Suspects {
    pub(super) fn standing(&self, hash: u64) -> Standing {
        match self.by_hash.get(&hash) {
            None => Standing::Good,
            Some((Standing::Refused, refused)) if refused.elapsed() < TOGETHER_FOR => Standing::Refused,
            Some(_) => Standing::Alone,
        }
    }

    /// Notes that a request with only this series was refused.
    pub(super) fn refuse(&mut self, hash: u64) {
        let standing = match self.standing(hash) {
            Standing::Good if self.by_hash.len() >= SERIES_MAX => return,
            Standing::Good => Standing::Alone,
            Standing::Alone => Standing::Refused,
            Standing::Refused => return,
        };
        self.by_hash.insert(hash, (standing, Instant::now()));
    }

    pub(super) fn accept(&mut self, hash: u64) {
        self.by_hash.remove(&hash);
    }

    /// Makes room in a full table, by the series that have ended.
    pub(super) fn expire(&mut self) {
        if self.by_hash.len() >= SERIES_MAX {
            self.by_hash.retain(|_, (_, refused)| refused.elapsed() < FORGET_AFTER);
        }
    }
}
