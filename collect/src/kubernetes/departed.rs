//! Objects that a store has lost a moment ago.
//!
//! A reader sees only the newest state of a store. Without this list it would miss a pod that came and went between two
//! reads.
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::object::Object;

/// Age from which an object leaves the list with the next one that comes.
const AGE_MAX: Duration = Duration::from_secs(10);
/// Memory for the list. It holds about 3,000 small pods.
const BYTES_MAX: usize = 8 << 20;
/// Estimated memory of a pod without the texts of its labels and annotations.
const OBJECT_BYTES: usize = 2560;

#[derive(Clone, Debug, Default)]
pub(crate) struct Departed {
    /// The oldest first.
    objects: VecDeque<(Instant, Arc<Object>)>,
    bytes: usize,
    /// Number of all objects that were ever added.
    count: u64,
}

impl Departed {
    pub(super) fn push(&mut self, object: Arc<Object>, now: Instant) {
        self.bytes += weight(&object);
        self.count += 1;
        self.objects.push_back((now, object));
        while let Some((added, oldest)) = self.objects.front()
            && (self.bytes > BYTES_MAX || now.duration_since(*added) > AGE_MAX)
        {
            self.bytes -= weight(oldest);
            self.objects.pop_front();
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The objects that were added after [`Self::count`] had this value, as far as they are kept.
    pub(crate) fn after(&self, count: u64) -> impl Iterator<Item = &Arc<Object>> {
        let new = usize::try_from(self.count.saturating_sub(count)).unwrap_or(usize::MAX);
        self.objects.iter().skip(self.objects.len().saturating_sub(new)).map(|(_, object)| object)
    }
}

fn weight(Object { metadata, .. }: &Object) -> usize {
    let pairs = metadata.labels.iter().chain(&metadata.annotations);
    OBJECT_BYTES + pairs.map(|(name, value)| name.len() + value.len()).sum::<usize>()
}
