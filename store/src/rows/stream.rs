//! A stream: what rows have in common. Log streams are label sets, span streams a resource and instrumentation scope.
use std::sync::Arc;

use crate::codec::Error;
use crate::index::Restriction;
use crate::model::signal::{Slot, slot_of_hash};
use crate::model::{Attr, Attrs, Labels, Scope, Signal, Value};

/// Memory of a stream in a table, besides its key.
pub(crate) const STREAM_BYTES: usize = 112;

/// Position of a stream in one head's definitions. Valid until the head's seal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StreamRef(pub u32);

/// The key of a stream in its signal's form.
#[derive(Clone, Debug, PartialEq, Eq)]
enum StreamKey {
    Labels(Labels),
    Attrs(Attrs),
}

/// One stream of one tenant. Shared by `Arc`; identity is the key's bytes.
#[derive(Debug)]
pub struct StreamInfo {
    hash: u64,
    key: StreamKey,
}

impl StreamInfo {
    /// Checks that `key` is canonical for `signal` and takes a copy. `hash` is the key's canonical hash.
    pub fn new(signal: Signal, hash: u64, key: &[u8]) -> Result<Self, Error> {
        let key = match signal {
            Signal::Logs | Signal::Metrics => StreamKey::Labels(Labels::decode(key)?),
            Signal::Traces => StreamKey::Attrs(Attrs::decode(key)?),
        };
        Ok(Self { hash, key })
    }

    /// [`crate::model::signal::key_hash`] of tenant and key, as the definition carried it.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Slot of the stream's hash.
    pub fn slot(&self) -> Slot {
        slot_of_hash(self.hash)
    }

    /// Canonical bytes: the stream's identity within its tenant.
    pub fn key(&self) -> &[u8] {
        match &self.key {
            StreamKey::Labels(labels) => labels.as_bytes(),
            StreamKey::Attrs(attrs) => attrs.as_bytes(),
        }
    }

    /// Labels of a log stream; `None` for a span stream.
    pub fn labels(&self) -> Option<&Labels> {
        match &self.key {
            StreamKey::Labels(labels) => Some(labels),
            StreamKey::Attrs(_) => None,
        }
    }

    pub(crate) fn is_shown(&self, restriction: &Restriction) -> bool {
        match &self.key {
            StreamKey::Labels(labels) => restriction.shows(labels.as_bytes()),
            StreamKey::Attrs(attrs) => restriction.shows_resource(attrs),
        }
    }

    /// The labels in their canonical encoding. A stream of spans has none.
    pub(crate) fn label_bytes(&self) -> &[u8] {
        self.labels().map_or(&[], Labels::as_bytes)
    }

    /// Decodes the resource and instrumentation-scope attributes of a span stream, in their order. A log stream has none.
    pub fn attrs(&self) -> Vec<Attr> {
        self.encoded_attrs().map(Attrs::to_vec).unwrap_or_default()
    }

    /// First attribute of a span stream with this scope and key.
    pub fn attr(&self, scope: Scope, key: &str) -> Option<Value> {
        self.encoded_attrs()?.get(scope, key)
    }

    /// Scope and value of each attribute of a span stream with this key.
    pub(crate) fn attrs_with_key<'a>(&'a self, key: &'a str) -> impl Iterator<Item = (Scope, Value)> + 'a {
        self.encoded_attrs().into_iter().flat_map(move |attrs| attrs.with_key(key))
    }

    fn encoded_attrs(&self) -> Option<&Attrs> {
        match &self.key {
            StreamKey::Labels(_) => None,
            StreamKey::Attrs(attrs) => Some(attrs),
        }
    }
}

/// Names a stream of a source while the source is held.
pub(super) fn address(stream: &Arc<StreamInfo>) -> usize {
    Arc::as_ptr(stream) as usize
}

impl PartialEq for StreamInfo {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}
impl Eq for StreamInfo {}

/// A stream with the size of its rows in a time range.
#[derive(Clone, Debug)]
pub struct StreamStats {
    pub stream: Arc<StreamInfo>,
    /// Rows without repeated ones.
    pub rows: u64,
    /// Raw body bytes of those rows.
    pub body_bytes: u64,
}

impl StreamStats {
    pub(super) fn add(&mut self, rows: u64, body_bytes: u64) {
        self.rows += rows;
        self.body_bytes += body_bytes;
    }
}
