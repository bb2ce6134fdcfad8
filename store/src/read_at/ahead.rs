//! Reads of cold blocks that begin before a query needs them.

use std::ops::Range;
use std::sync::Arc;

use super::ReadAt;

/// Ranges of cold blocks that a query is about to read. They are announced together, so that neighbours share a request.
#[derive(Debug, Default)]
pub struct ReadAhead {
    ranges: Vec<(Arc<dyn ReadAt>, Range<u64>)>,
    bytes: u64,
}

impl ReadAhead {
    pub(crate) fn add(&mut self, file: &Arc<dyn ReadAt>, range: Range<u64>) {
        self.bytes += range.end - range.start;
        self.ranges.push((file.clone(), range));
    }

    pub fn ranges_count(&self) -> usize {
        self.ranges.len()
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Begins the reads, and does not wait for them.
    pub fn start(mut self) {
        self.ranges.sort_unstable_by_key(|(file, range)| (Arc::as_ptr(file).addr(), range.start));
        for of_file in self.ranges.chunk_by(|a, b| Arc::ptr_eq(&a.0, &b.0)) {
            of_file[0].0.prefetch(&Vec::from_iter(of_file.iter().map(|(_, range)| range.clone())));
        }
    }
}
