//! Streams of entries that bring labels of their own, as those of OTLP and syslog do.
use std::collections::{BTreeMap, HashMap};

use super::{Collector, EntryLimits, INVALID_STREAM, SERVICE_NAME, Stream, bytes_of};

/// Bytes of labels that are remembered. A stream that was forgotten is checked again.
const KNOWN_BYTES_MAX: usize = 1 << 20;
/// Memory of a remembered stream besides the bytes of its labels.
const STREAM_BYTES: usize = 256;

/// Names and values.
pub(crate) type Pairs = Vec<(String, String)>;

/// The streams of entries that share some labels. The last value of a name counts.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    shared: BTreeMap<String, String>,
    /// Whether the shared labels alone are beyond the limits. They may be long, so they are not copied for each entry then.
    is_over: bool,
    /// Streams by the labels that their entries add. `None`: refused.
    known: HashMap<Pairs, Option<Stream>>,
    known_bytes: usize,
}

impl Streams {
    pub(crate) fn new(shared: impl IntoIterator<Item = (String, String)>, limits: &EntryLimits) -> Self {
        let shared: BTreeMap<String, String> = shared.into_iter().collect();
        let is_long = |(name, value): (&String, &String)| {
            !value.is_empty() && (name.len() > limits.name_bytes || value.len() > limits.value_bytes)
        };
        let count = shared.keys().filter(|name| *name != SERVICE_NAME).count();
        Self { is_over: count > limits.labels || shared.iter().any(is_long), shared, ..Self::default() }
    }

    /// The streams of entries that share more labels; `None` if these streams serve them, too.
    pub(crate) fn narrowed(&self, more: Pairs, limits: &EntryLimits) -> Option<Self> {
        (!more.is_empty() && !self.is_over).then(|| Self::new(self.shared.clone().into_iter().chain(more), limits))
    }

    /// The stream of one entry with these labels of its own. `None` if it is refused, and the entry is counted as such.
    pub(crate) fn of_entry(&mut self, collector: &mut Collector<'_>, mut own: Pairs) -> Option<&Stream> {
        if self.is_over {
            own.clear();
        }
        if self.known_bytes > KNOWN_BYTES_MAX && !self.known.contains_key(&own) {
            self.known.clear();
            self.known_bytes = 0;
        }
        let mut is_new = false;
        let stream = self.known.entry(own).or_insert_with_key(|own| {
            let mut labels = self.shared.clone();
            labels.extend(own.iter().cloned());
            let labels: Pairs = labels.into_iter().collect();
            self.known_bytes += STREAM_BYTES + bytes_of(own) + bytes_of(&labels);
            is_new = true;
            collector.stream(labels, 1)
        });
        if stream.is_none() && !is_new {
            collector.out.entries += 1;
            collector.out.refused.add_alike(INVALID_STREAM, 1);
        }
        stream.as_ref()
    }
}
