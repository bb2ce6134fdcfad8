//! Samples and bytes that a fragment may still read and send, over all shards of the node.
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::{Error, Result};
use crate::fragment::FragmentLimits;
use crate::promql::fragment::Request;
use crate::stop::Stop;

/// Counts down; shared by the threads that work on a fragment.
#[derive(Debug)]
pub(super) struct Left {
    /// Only [`FragmentLimits::trying`] limits the samples that are read. Otherwise the deadline bounds the work.
    read: AtomicU64,
    sent: AtomicU64,
    held_max: u64,
    reply_bytes: AtomicU64,
    /// The time that is left.
    pub(super) stop: Stop,
}

impl Left {
    pub(super) fn new(request: &Request, limits: &FragmentLimits) -> Self {
        Self {
            read: AtomicU64::new(limits.read_samples_max),
            sent: AtomicU64::new(request.samples_max),
            held_max: request.samples_max,
            reply_bytes: AtomicU64::new(limits.reply_bytes_max),
            stop: limits.stop.clone(),
        }
    }

    /// Checks the samples of one series, or the values of one aggregation. Other shards do not count, so the answer
    /// does not depend on timing. Errors: [`Error::TooManySamples`].
    pub(super) fn hold(&self, count: u64) -> Result<()> {
        if count > self.held_max { Err(Error::TooManySamples) } else { Ok(()) }
    }

    /// Takes samples that are read. Errors: [`Error::TooManySamples`].
    pub(super) fn read(&self, count: u64) -> Result<()> {
        take(&self.read, count)
    }

    /// Takes samples that are sent as they are. The node that asked holds them all. Errors: [`Error::TooManySamples`].
    pub(super) fn send(&self, count: u64) -> Result<()> {
        take(&self.sent, count)
    }

    /// Takes bytes of a frame. Errors: [`Error::TooManySamples`].
    pub(super) fn reply(&self, bytes: u64) -> Result<()> {
        take(&self.reply_bytes, bytes)
    }
}

fn take(left: &AtomicU64, count: u64) -> Result<()> {
    let taken = left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(count));
    taken.map(drop).map_err(|_| Error::TooManySamples)
}
