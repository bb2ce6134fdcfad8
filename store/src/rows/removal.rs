//! Rows that a compaction leaves out besides those before their tenant's cut-off: deleted lines and traces, and lines of streams
//! with a shorter retention.
use std::io;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};

use super::error::{Error, Result};
use super::foreign::Foreign;
use super::format::Version;
use super::piece::Source;
use super::row::Row;
use super::stream::{StreamRef, address};
use super::write::scan_everything;
use crate::limits::{DeleteLines, DeleteTraces, StreamAges};
use crate::model::{Labels, Signal};
use crate::slots::Share;

/// The query of a request to delete lines. It must give one answer on every replica.
pub trait LineTest {
    fn has_stream(&self, labels: &Labels) -> bool;

    /// Whether the query finds a line of such a stream.
    fn has_line(&mut self, row: Row<'_>) -> io::Result<bool>;
}

/// Makes the test of a query.
pub type CompileLineTest = fn(&str) -> io::Result<Box<dyn LineTest>>;

impl LineTest for DeleteTraces {
    /// Only streams of log lines have labels.
    fn has_stream(&self, _: &Labels) -> bool {
        false
    }

    fn has_line(&mut self, row: Row<'_>) -> io::Result<bool> {
        Ok(self.ids.contains(&row.trace_id()?))
    }
}

/// Makes the test of a request of either signal.
pub(crate) fn test_of(delete: &DeleteLines, compile: CompileLineTest) -> io::Result<Box<dyn LineTest>> {
    match DeleteTraces::parse(&delete.query) {
        Some(traces) => Ok(Box::new(traces)),
        None => compile(&delete.query),
    }
}

/// The rows to leave out.
#[derive(Default)]
pub struct Removal {
    pub deletions: Vec<Deletion>,
    pub ages: StreamAges,
    /// Rows of other shards go, too, whatever their signal.
    pub share: Option<Arc<Share>>,
}

/// A request to delete, as one compaction of its signal carries it out.
pub struct Deletion {
    pub delete: DeleteLines,
    pub test: Box<dyn LineTest>,
    /// Names of the inputs that are older than the request. Lines of the other inputs stay.
    pub blocks: Vec<String>,
}

/// Judges the lines of one tenant.
pub(super) struct Judge<'r> {
    deletions: &'r mut [Deletion],
    /// The streams of each source that may lose lines, by their place in memory.
    streams: HashMap<usize, Threat>,
    /// Lines that were judged to be deleted.
    pub(super) deleted: u64,
    foreign: Option<Foreign>,
    /// Rows that were judged to belong to other shards.
    pub(super) moved: u64,
}

struct Threat {
    cutoff_ns: i64,
    /// Positions of the deletions that select the stream.
    deletions: Vec<usize>,
}

impl<'r> Judge<'r> {
    /// A judge that keeps every line.
    pub(super) fn idle() -> Self {
        Self { deletions: &mut [], streams: HashMap::new(), deleted: 0, foreign: None, moved: 0 }
    }

    /// `sources` come with the names of their blocks. They must outlive the judge, because it knows streams by address.
    pub(super) fn new(removal: &'r mut Removal, tenant: &str, sources: &[(&str, Source)]) -> Self {
        let cutoffs = removal.ages.of(tenant, i64::MIN);
        let mut streams = HashMap::new();
        for (block, source) in sources {
            let concerns = |d: &Deletion| d.delete.concerns(tenant) && d.blocks.iter().any(|name| name == block);
            let concerned: Vec<_> = removal.deletions.iter().enumerate().filter(|(_, d)| concerns(d)).collect();
            if concerned.is_empty() && cutoffs.is_none() {
                continue;
            }
            for stream in (0..source.streams.len()).filter_map(|at| source.streams.get(StreamRef(at))) {
                let labels = stream.labels();
                let selects = |d: &Deletion| labels.is_none_or(|labels| d.test.has_stream(labels));
                let deletions = concerned.iter().filter(|(_, d)| selects(d)).map(|(at, _)| *at).collect();
                let cutoff_ns = cutoffs.as_ref().zip(labels).map_or(i64::MIN, |(all, labels)| all.of(labels));
                let threat = Threat { cutoff_ns, deletions };
                if threat.cutoff_ns > i64::MIN || !threat.deletions.is_empty() {
                    streams.insert(address(stream), threat);
                }
            }
        }
        let foreign = Foreign::new(removal.share.as_ref(), tenant);
        Self { deletions: &mut removal.deletions, streams, deleted: 0, foreign, moved: 0 }
    }

    /// Whether a line stays.
    #[inline]
    pub(super) fn keeps(&mut self, row: Row<'_>) -> Result<bool> {
        if let Some(foreign) = &self.foreign
            && foreign.has(row)?
        {
            self.moved += 1;
            return Ok(false);
        }
        if self.streams.is_empty() {
            return Ok(true);
        }
        let Some(threat) = self.streams.get(&address(row.stream())) else { return Ok(true) };
        let time_ns = row.time_ns();
        if time_ns < threat.cutoff_ns {
            return Ok(false);
        }
        for at in &threat.deletions {
            let Deletion { delete, test, .. } = &mut self.deletions[*at];
            let failed = |source| Error::Read { region: "line to delete", at: 0, source };
            if delete.covers(time_ns) && test.has_line(row).map_err(failed)? {
                self.deleted += 1;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Keys of the streams that keep a row from `cutoff_ns` on. `None` if the judge removes nothing. The keys of the other
    /// streams must not be written again, because they may be the secret that was deleted.
    pub(super) fn survivors(
        &mut self,
        (tenant, cutoff_ns): (&str, i64),
        (signal, version): (Signal, Version),
        sources: &[Source],
        progress: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> io::Result<Option<HashSet<Vec<u8>>>> {
        if self.streams.is_empty() {
            return Ok(None);
        }
        let mut scan = scan_everything(signal, version, tenant, cutoff_ns, sources.to_vec())?;
        let mut keys = HashSet::new();
        while let Some(batch) = scan.next_batch()? {
            progress(0)?;
            for row in batch.rows() {
                if !keys.contains(row.stream().key()) && self.keeps(row)? {
                    keys.insert(row.stream().key().to_vec());
                }
            }
        }
        (self.deleted, self.moved) = (0, 0);
        Ok(Some(keys))
    }
}
