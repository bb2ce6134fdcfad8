//! What the log says of requests that this node failed: each kind at most once a second, with the count of those left out, since
//! a node that refuses does so to every client, over and over.
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use http::StatusCode;

const EVERY: Duration = Duration::from_secs(1);

static SAID: LazyLock<Mutex<Said<u16>>> = LazyLock::new(Mutex::default);

static REFUSED: LazyLock<Mutex<Said<(String, &'static str)>>> = LazyLock::new(Mutex::default);
const REFUSED_EVERY: Duration = Duration::from_secs(60);

/// Kinds that are remembered. Tenants are many, and each may send what is refused.
const KINDS_MAX: usize = 1000;

/// Time of the last message about each kind, and the number of messages left out since.
#[derive(Debug)]
struct Said<K>(BTreeMap<K, (Instant, u64)>);

impl<K> Default for Said<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Said<K> {
    /// Number of messages of this kind that were left out before this one; `None` if this one is left out, too.
    fn again(&mut self, kind: K, now: Instant, every: Duration) -> Option<u64> {
        if self.0.len() >= KINDS_MAX && !self.0.contains_key(&kind) {
            self.0.retain(|_, (last, _)| now.duration_since(*last) < every);
            if self.0.len() >= KINDS_MAX {
                return None;
            }
        }
        match self.0.get_mut(&kind) {
            Some((last, left_out)) if now.duration_since(*last) < every => {
                *left_out += 1;
                None
            }
            Some((last, left_out)) => {
                *last = now;
                Some(std::mem::take(left_out))
            }
            None => {
                self.0.insert(kind, (now, 0));
                Some(0)
            }
        }
    }
}

/// Tells once a minute why data of a tenant is refused: many agents keep the answer to themselves. `what` is a signal or an
/// operation.
pub(crate) fn tell_refused(tenant: &str, what: &'static str, reason: &dyn fmt::Display) {
    let kind = (tenant.to_owned(), what);
    let left_out = REFUSED.lock().unwrap_or_else(PoisonError::into_inner).again(kind, Instant::now(), REFUSED_EVERY);
    if let Some(left_out) = left_out {
        tracing::warn!(tenant, what, %reason, left_out, "data was refused");
    }
}

/// Tells of a request that ends with `status`, if that is this node's fault.
pub(crate) fn tell(status: StatusCode, error: &dyn fmt::Display) {
    // What is not implemented is known, and no news at each request.
    if !status.is_server_error() || status == StatusCode::NOT_IMPLEMENTED {
        tracing::debug!(%status, %error, "request refused");
        return;
    }
    let left_out = SAID.lock().unwrap_or_else(PoisonError::into_inner).again(status.as_u16(), Instant::now(), EVERY);
    if let Some(left_out) = left_out {
        tracing::warn!(%status, %error, left_out, "request failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_a_second_of_each_status_with_the_count_of_the_others() {
        let (mut said, start) = (Said::<u16>::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let (busy, broken) = (StatusCode::SERVICE_UNAVAILABLE, StatusCode::INTERNAL_SERVER_ERROR);
        for (ms, status, expected) in [
            (0, busy, Some(0)),
            (10, busy, None),
            (20, broken, Some(0)),
            (999, busy, None),
            (1_000, busy, Some(2)),
            (1_500, busy, None),
            (9_000, busy, Some(1)),
            (9_000, broken, Some(0)),
        ] {
            assert_eq!(said.again(status.as_u16(), at(ms), EVERY), expected, "{status} at {ms} ms");
        }
    }

    #[test]
    fn kinds_beyond_the_bound_are_left_out_until_others_are_old() {
        let (mut said, start) = (Said::default(), Instant::now());
        assert!((0..KINDS_MAX).all(|kind| said.again(kind, start, REFUSED_EVERY) == Some(0)));
        assert_eq!(said.again(KINDS_MAX, start, REFUSED_EVERY), None);
        assert_eq!(said.again(KINDS_MAX, start + REFUSED_EVERY, REFUSED_EVERY), Some(0));
    }
}
