//! `limits_config`: the rate of lines before the stages, and their size and streams behind them.
use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use serde::Deserialize;

use super::bucket::{Bucket, Rate};
use super::entry::{Entry, truncate};
use super::options::Size;
use super::registry::{DropCounter, Registry, lock};
use super::step::Verdict;

/// Longest joined line or block. Trine and Loki refuse longer lines unless they are told otherwise.
const JOINED_BYTES: usize = 256 << 10;
/// Longest joined line or block with any `max_line_size`.
pub(super) const JOINED_BYTES_MAX: usize = 4 << 20;
/// Time in which `max_streams` counts. Promtail counts in a batch, which it fills for one second.
const STREAMS_WINDOW_NS: u64 = 1_000_000_000;
/// A larger `max_streams` is no limit, because its table would be one on memory.
const STREAMS_MAX: usize = 100_000;

/// The section `limits_config`. A size or count of 0 is no limit.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    pub readline_rate_enabled: bool,
    /// Lines a second of all jobs together.
    pub readline_rate: f64,
    pub readline_burst: u32,
    /// Drops the lines above the rate. Otherwise the sources wait.
    pub readline_rate_drop: bool,
    /// Streams that may have lines within one second. From a line of one more on, that second's lines are dropped.
    pub max_streams: usize,
    pub max_line_size: Size,
    /// Cuts longer lines. Otherwise they are dropped.
    pub max_line_size_truncate: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            readline_rate_enabled: false,
            readline_rate: 10_000.0,
            readline_burst: 10_000,
            readline_rate_drop: true,
            max_streams: 0,
            max_line_size: Size(0),
            max_line_size_truncate: false,
        }
    }
}

/// Limits with their state.
#[derive(Debug)]
pub(super) struct Limiter {
    limits: Limits,
    bucket: Mutex<Bucket>,
    /// Start of the window, and its streams.
    streams: Mutex<(i64, HashSet<u64>)>,
    too_fast: DropCounter,
    too_long: DropCounter,
    too_many_streams: DropCounter,
}

impl Limiter {
    /// The limiter of all pipelines of a registry that have these limits.
    pub(super) fn shared(limits: &Limits, registry: &Registry) -> Arc<Self> {
        let mut newest = registry.limiter();
        if let Some(limiter) = newest.upgrade().filter(|limiter| limiter.limits == *limits) {
            return limiter;
        }
        let counter =
            |is_used: bool, reason| if is_used { registry.drop_counter(reason) } else { DropCounter::default() };
        let limiter = Arc::new(Self {
            limits: limits.clone(),
            bucket: Mutex::default(),
            streams: Mutex::default(),
            too_fast: counter(limits.readline_rate_enabled, "global_rate_limiter_drop"),
            too_long: counter(limits.max_line_size.0 > 0, "line_too_long"),
            too_many_streams: counter(limits.max_streams > 0, "stream_limited"),
        });
        *newest = Arc::downgrade(&limiter);
        limiter
    }

    /// Bytes at which a joined line or block is split.
    pub(super) fn joined_bytes_max(limiter: Option<&Self>) -> usize {
        limiter.map_or(0, |limiter| limiter.limits.max_line_size.0).clamp(JOINED_BYTES, JOINED_BYTES_MAX)
    }

    pub(super) fn before_stages(&self, now_ns: i64, pause_until_ns: &mut Option<i64>) -> Verdict {
        let limits = &self.limits;
        if !limits.readline_rate_enabled {
            return Verdict::Keep;
        }
        let rate = Rate { per_second: limits.readline_rate.max(0.0), burst: f64::from(limits.readline_burst) };
        if limits.readline_rate_drop {
            return self.too_fast.drop_if(!lock(&self.bucket).try_take(rate, now_ns));
        }
        *pause_until_ns = lock(&self.bucket).borrow(rate, now_ns).max(*pause_until_ns);
        Verdict::Keep
    }

    pub(super) fn after_stages(&self, entry: &mut Entry, now_ns: i64) -> Verdict {
        let Limits { max_line_size: Size(bytes_max), max_line_size_truncate, max_streams, .. } = self.limits;
        if bytes_max > 0 && entry.text.len() > bytes_max {
            if !max_line_size_truncate {
                return self.too_long.drop_if(true);
            }
            truncate(&mut entry.text, bytes_max);
        }
        if !(1..=STREAMS_MAX).contains(&max_streams) {
            return Verdict::Keep;
        }
        let (start_ns, streams) = &mut *lock(&self.streams);
        if now_ns.abs_diff(*start_ns) >= STREAMS_WINDOW_NS {
            *start_ns = now_ns;
            streams.clear();
        }
        // As in Promtail, a stream too many also stops the lines of the others. Here that ends with the window.
        if streams.len() <= max_streams {
            streams.insert(entry.labels.key());
        }
        self.too_many_streams.drop_if(streams.len() > max_streams)
    }
}
