//! A fragment: the question that a query sends to every shard of a node, in one message, and the limits of its answer.
pub(crate) mod cutoff;
pub mod filter;
pub mod set;
mod trace_id;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use trine_store::index::Restriction;

use self::set::Sets;
use crate::error::Result;
use crate::helpers::Helpers;
use crate::memory::Account;
use crate::segments::SegmentCache;
use crate::stop::Stop;

/// Whose messages a fragment carries. On the wire: never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Language {
    PromQl = 1,
    LogQl = 2,
    TraceQl = 3,
}

impl Language {
    const ALL: [Self; 3] = [Self::PromQl, Self::LogQl, Self::TraceQl];

    pub fn from_u8(v: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|l| *l as u8 == v)
    }
}

/// An encoded request of one language's `fragment` module; opaque to the transport.
#[derive(Clone, Debug)]
pub struct Fragment {
    pub language: Language,
    pub payload: Bytes,
}

/// Bounds under which a fragment runs on a node.
#[derive(Clone, Debug)]
pub struct FragmentLimits {
    /// Encoded bytes of frames that one fragment may send; beyond it the query fails with [`crate::Error::Limit`].
    pub reply_bytes_max: u64,
    /// What the query holds on this node.
    pub memory: Account,
    /// Until when to run.
    pub stop: Stop,
    /// Threads that may take shards over.
    pub helpers: Helpers,
    /// Where answers over sealed data are kept, if they are.
    pub segments: Option<SegmentCache>,
    /// A PromQL fragment that reads more samples than this fails with [`crate::Error::TooManySamples`].
    pub read_samples_max: u64,
    /// Unix time of the node. A search does not trust the end of a span that lies far beyond it.
    pub now_ns: i64,
    /// The values that filters across signals let through.
    pub sets: Sets,
    /// The series and streams that the reader may see.
    pub restriction: Option<Arc<Restriction>>,
}

impl FragmentLimits {
    /// Limits of a fragment that may run until `deadline`, on the thread that calls alone.
    pub fn new(reply_bytes_max: u64, deadline: Instant, memory: Account) -> Self {
        let (stop, helpers) = (Stop::at(deadline), Helpers::none());
        Self {
            reply_bytes_max,
            memory,
            stop,
            helpers,
            segments: None,
            read_samples_max: u64::MAX,
            now_ns: i64::MAX,
            sets: Sets::default(),
            restriction: None,
        }
    }

    /// The same with the sets that a fragment carries.
    pub(crate) fn for_fragment(&self, fragment: &Fragment) -> Result<Cow<'_, Self>> {
        let sets = Sets::of_payload(&fragment.payload, &self.memory)?;
        Ok(if sets.is_empty() { Cow::Borrowed(self) } else { Cow::Owned(Self { sets, ..self.clone() }) })
    }

    /// The same with threads that may take shards over.
    pub fn with_helpers(self, helpers: Helpers) -> Self {
        Self { helpers, ..self }
    }

    /// The same for a reader who may see only some data.
    pub fn restricted(self, restriction: Option<&Arc<Restriction>>) -> Self {
        Self { restriction: restriction.cloned(), ..self }
    }

    /// The same with the node's time.
    pub fn at(self, now_ns: i64) -> Self {
        Self { now_ns, ..self }
    }

    /// The same for a try: with fewer samples, and on the thread that calls alone.
    pub fn trying(&self, read_samples_max: u64) -> Self {
        Self { read_samples_max, helpers: Helpers::none(), ..self.clone() }
    }

    /// The same with answers that are kept from before.
    pub fn with_segments(self, segments: SegmentCache) -> Self {
        Self { segments: Some(segments), ..self }
    }
}

/// Takes frames as they are made; an error means that nobody waits for more.
pub type Sink<'a> = dyn FnMut(Bytes) -> Result<()> + 'a;
