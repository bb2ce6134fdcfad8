//! Writes the pages of a section's rollups.

use std::io::{self, Write};

use super::format::{Directory, PAGE_BYTES};
use super::output::Output;
use crate::codec::{put_bytes, put_uvarint};

/// Pages that lie side by side, so that one request to a bucket reads them without raw samples.
pub(super) const PAGES_TOGETHER: usize = 256;

/// The pages that are not written yet, each with its first series.
#[derive(Debug, Default)]
pub(super) struct RollupPages(Vec<(u32, Vec<u8>)>);

impl RollupPages {
    /// Adds the rollup of the next series of `directory`.
    pub(super) fn push(
        &mut self,
        rollup: &[u8],
        directory: &mut Directory,
        out: &mut Output<'_, impl Write>,
    ) -> io::Result<()> {
        let open = self.0.pop_if(|(_, page)| page.len() < PAGE_BYTES);
        if self.0.len() >= PAGES_TOGETHER {
            self.flush(directory, out)?;
        }
        let (first, mut page) = open.unwrap_or((directory.series_count, Vec::new()));
        put_uvarint(&mut page, u64::from(directory.series_count - first));
        put_bytes(&mut page, rollup);
        self.0.push((first, page));
        Ok(())
    }

    pub(super) fn flush(&mut self, directory: &mut Directory, out: &mut Output<'_, impl Write>) -> io::Result<()> {
        for (first, page) in self.0.drain(..) {
            directory.rollup_series.push(first);
            directory.rollup_pages.push(out.stored(&page)?);
        }
        Ok(())
    }
}
