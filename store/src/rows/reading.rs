//! State that all reads of one scan share: its account, its statistics and the cache.
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::demand::Index;
use super::error::Result;
use crate::block_cache::BlockCache;
use crate::memory::Account;
use crate::model::Scope;

/// Bytes of an entry of the cache besides its payload.
const ENTRY_BYTES: usize = 320;

/// Bytes that one scan has read, the account that pays for what it holds, and the cache of decoded data.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    pub(crate) memory: Account,
    /// Merges have none, because they read everything once.
    pub(crate) cache: Option<Arc<BlockCache>>,
    pub(crate) read: AtomicU64,
    pub(crate) decompressed: AtomicU64,
    /// Bytes of the fresh lines for which the scan has built an index.
    pub(crate) indexed: AtomicU64,
}

/// A decoded form of a piece, or of the source that begins with the piece.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Form<'a> {
    RowHeads,
    Shapes,
    Column(u32),
    /// The filter at this offset.
    Filter(u64),
    Values(Scope, &'a str),
    Traces,
    Tree,
    /// The same two for a restricted reader, with the hash of the visible rows.
    VisibleTraces(u64),
    VisibleTree(u64),
    Repeats,
    /// The order of a tail batch of log lines.
    Sorted,
    IndexPage(usize),
    Splits,
    /// Traces in common with the source that begins with this piece.
    Common(u64),
    Answer(&'a [u8]),
    /// The table of the fields of log lines, and the column of one of its keys.
    Fields,
    Field(u8),
    Templates,
    /// Hashes of the log lines of one stream and time, which begin at this position.
    Hashes(u32),
    /// The directory entry of a granule.
    Entry,
    /// Tables of a block's section: the lists of their pages, and single pages.
    Outlines,
    DirectoryPage(u32),
    StreamPages,
    StreamPage(u32),
    LabelPages,
    LabelPage(u32),
    TracePages,
    /// An index of log lines that are not sealed.
    Fresh(Index),
    /// Keys of the traces without a root in a piece.
    Rootless,
    /// Whether a source shares a trace with the distant section that has this id.
    Linked(u64),
    /// The lines of a run's granule that the latest selective query has read.
    Picked,
}

impl Form<'_> {
    fn number(self) -> u64 {
        let (tag, detail) = match self {
            Self::RowHeads => (0, 0),
            Self::Shapes => (1, 0),
            Self::Column(at) => (2, u64::from(at)),
            Self::Filter(offset) => (3, offset),
            Self::Values(scope, key) => (4, xxh3_64_with_seed(key.as_bytes(), scope as u64)),
            Self::Traces => (5, 0),
            Self::Tree => (6, 0),
            Self::Repeats => (7, 0),
            Self::IndexPage(page) => (8, page as u64),
            Self::Splits => (9, 0),
            Self::Common(other) => (10, other),
            Self::Answer(question) => (11, xxh3_64_with_seed(question, 0)),
            Self::Sorted => (12, 0),
            Self::Fields => (13, 0),
            Self::Field(key) => (14, u64::from(key)),
            Self::Templates => (15, 0),
            Self::Hashes(position) => (16, u64::from(position)),
            Self::Entry => (17, 0),
            Self::Outlines => (18, 0),
            Self::DirectoryPage(page) => (19, u64::from(page)),
            Self::StreamPages => (20, 0),
            Self::StreamPage(first) => (21, u64::from(first)),
            Self::LabelPages => (22, 0),
            Self::LabelPage(page) => (23, u64::from(page)),
            Self::TracePages => (24, 0),
            Self::Fresh(index) => (25, index as u64),
            Self::Rootless => (26, 0),
            Self::Linked(section) => (27, section),
            Self::Picked => (28, 0),
            Self::VisibleTraces(rows) => (29, rows),
            Self::VisibleTree(rows) => (30, rows),
        };
        detail << 5 | tag
    }
}

impl Reading {
    pub(crate) fn new(memory: &Account, cache: Option<Arc<BlockCache>>) -> Arc<Self> {
        Arc::new(Self { memory: memory.clone(), cache, ..Self::default() })
    }

    /// Returns a form of a piece from the cache, or loads it. `load` also returns the form's bytes.
    pub(crate) fn cached<T: Send + Sync + 'static>(
        &self,
        piece: u64,
        form: Form<'_>,
        load: impl FnOnce() -> Result<(T, usize)>,
    ) -> Result<Arc<T>> {
        if let Some(found) = self.find(piece, form) {
            return Ok(found);
        }
        let (loaded, bytes) = load()?;
        let loaded = Arc::new(loaded);
        self.insert(piece, form, loaded.clone(), bytes);
        Ok(loaded)
    }

    /// The same for a form that depends on other pieces, too. `inputs` is their fingerprint; a new one replaces the
    /// entry.
    pub(crate) fn cached_while<T: Send + Sync + 'static>(
        &self,
        piece: u64,
        form: Form<'_>,
        inputs: u64,
        load: impl FnOnce() -> Result<(T, usize)>,
    ) -> Result<Arc<T>> {
        if let Some(found) = self.find::<(u64, Arc<T>)>(piece, form).filter(|found| found.0 == inputs) {
            return Ok(found.1.clone());
        }
        let (loaded, bytes) = load()?;
        let loaded = Arc::new(loaded);
        self.insert(piece, form, Arc::new((inputs, loaded.clone())), bytes);
        Ok(loaded)
    }

    pub(crate) fn find<T: Send + Sync + 'static>(&self, piece: u64, form: Form<'_>) -> Option<Arc<T>> {
        self.cache.as_ref()?.find((piece, form.number()))
    }

    pub(crate) fn insert<T: Send + Sync + 'static>(&self, piece: u64, form: Form<'_>, value: Arc<T>, bytes: usize) {
        if let Some(cache) = &self.cache {
            cache.insert((piece, form.number()), value, bytes + ENTRY_BYTES);
        }
    }
}

/// Hash of a list of numbers, for [`Reading::cached_while`].
pub(crate) fn fingerprint(numbers: impl IntoIterator<Item = u64>) -> u64 {
    numbers.into_iter().fold(0, |hash, number| xxh3_64_with_seed(&number.to_le_bytes(), hash))
}
