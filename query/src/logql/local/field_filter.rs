//! Runs the label filters behind a parser on the columns of fields, before any line is read.
use std::borrow::Cow;

use trine_store::rows::{LogChunk, Mask};

use super::excerpts::Excerpts;
use super::metadata::Metadata;
use super::pace::LinePace;
use crate::error::Result;
use crate::logql::pipeline::{EntryLabels, Pipeline};
use crate::stop::Stop;

/// Removes the lines that `filter` drops, as far as columns tell. Returns the lines that are known to pass.
///
/// `filter` comes from [`Pipeline::field_filter`].
pub(super) fn narrow(filter: &Pipeline, chunk: &LogChunk<'_>, mask: &mut Mask, stop: &Stop) -> Result<Option<Mask>> {
    let Some(parser) = filter.sole_parser().filter(|_| !mask.is_empty()) else { return Ok(None) };
    let Some(excerpts) = Excerpts::of(chunk, parser, mask)? else { return Ok(None) };
    let metadata = Metadata::of(chunk, filter.wanted());
    let Some(groups) = metadata.groups(chunk)? else { return Ok(None) };
    let (ids, count) = excerpts.ids(groups);

    let mut labels = EntryLabels::new(chunk.columns().memory());
    let mut pace = LinePace::new(stop);
    let mut excerpt = String::new();
    let mut passed = Mask::none(chunk.columns().rows());
    // For each group: the stretch for which it was evaluated last, and the verdict.
    let mut known = vec![(usize::MAX, false); count as usize];
    for (at, stretch) in chunk.stretches().iter().enumerate() {
        let Some(stream) = chunk.stream(stretch).labels() else { continue };
        labels.begin_stream(stream);
        // A `for` loop would ask the mask for each line with a call.
        excerpts.covered.iter_in(stretch.positions.clone()).try_for_each(|position| -> Result<()> {
            let known = &mut known[ids[position as usize] as usize];
            if known.0 != at {
                let metadata_bytes = metadata.begin_entry(chunk, position, &mut labels)?;
                let mut line = Cow::Borrowed(excerpts.write(position, &mut excerpt));
                pace.line(filter.work_bytes(line.len() + metadata_bytes as usize))?;
                *known = (at, filter.process(&mut line, &mut labels, 0)?);
            }
            if known.1 {
                passed.insert(position);
            }
            Ok(())
        })?;
    }
    mask.subtract(&excerpts.covered);
    mask.add(&passed);
    Ok(Some(passed))
}
