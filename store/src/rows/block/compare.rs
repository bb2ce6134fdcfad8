//! Compares a block that another replica has written with the rows that this one would write (ADR 0044).
//!
//! It covers all rows, and the footer's digest, tenants, counts of rows and times. It does not build indexes or filters.
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use super::digest::Digest;
use super::{Block, Section};
use crate::facts::{CompactedFacts, SealedFacts};
use crate::limits::Cutoffs;
use crate::model::Signal;
use crate::rows::format::Version;
use crate::rows::head::HeadView;
use crate::rows::piece::Source;
use crate::rows::removal::{Judge, Removal};
use crate::rows::row::Row;
use crate::rows::write::scan_everything;

type Progress<'a> = dyn FnMut(u64) -> io::Result<()> + 'a;

impl Block {
    /// Fails unless the block has the rows of `head`. Returns the counts of [`super::seal_counted`].
    pub(crate) fn compare_with_head(self: &Arc<Self>, head: &HeadView) -> io::Result<Vec<SealedFacts>> {
        let mut own = Content::new(Origin::Head, self, head.signal, head.version);
        let mut counts = Vec::new();
        for tenant in head.tenants() {
            let (facts, repeated) =
                own.add(&tenant, i64::MIN, head.sources(&tenant), &mut Judge::idle(), &mut |_| Ok(()))?;
            let folded = head.dropped(&tenant) + repeated;
            counts.push(SealedFacts { tenant, facts, folded });
        }
        own.compare(&mut |_| Ok(()))?;
        Ok(counts)
    }

    /// Fails unless the block has the rows that [`super::compact_without`] keeps. Returns the counts of that function.
    pub(crate) fn compare_with_inputs(
        self: &Arc<Self>,
        signal: Signal,
        inputs: &[Arc<Self>],
        (cutoffs, removal): (&Cutoffs, &mut Removal),
        progress: &mut Progress<'_>,
    ) -> io::Result<Vec<CompactedFacts>> {
        let version = inputs.iter().map(|input| input.version).max().unwrap_or_default();
        let mut own = Content::new(Origin::Inputs, self, signal, version);
        let tenants: BTreeSet<&str> = inputs.iter().flat_map(|input| input.tenants()).collect();
        let mut counts = Vec::new();
        for tenant in tenants {
            let cutoff_ns = cutoffs.of(tenant);
            let mut rows = 0u64;
            let mut named = Vec::new();
            for input in inputs {
                let Some(entry) = input.position(tenant)?.map(|at| &input.footer.sections[at]) else { continue };
                rows += entry.rows;
                if entry.max_ns >= cutoff_ns && !cutoffs.is_closed(tenant) {
                    named.extend(input.source(tenant)?.map(|source| (input.name(), source)));
                }
            }
            let mut judge = Judge::new(removal, tenant, &named);
            let sources = named.iter().map(|(_, source)| source.clone()).collect();
            let (facts, folded) = own.add(tenant, cutoff_ns, sources, &mut judge, &mut |_| progress(0))?;
            let deleted = if cutoffs.is_closed(tenant) { rows } else { judge.deleted };
            let moved = judge.moved;
            let expired = rows.saturating_sub(facts + folded + deleted + moved);
            counts.push(CompactedFacts { tenant: tenant.into(), facts, folded, expired, deleted, moved });
        }
        own.compare(progress)?;
        Ok(counts)
    }
}

/// The place from which rows come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Head,
    /// The inputs of a compaction. Only these have rows that expire or are removed.
    Inputs,
    /// The block itself, which is always searched for repeats.
    Block,
}

/// Summary of rows that does not depend on their encoding.
struct Content<'b> {
    origin: Origin,
    /// The block that should have these rows.
    block: &'b Arc<Block>,
    signal: Signal,
    version: Version,
    digest: Digest,
    /// Each tenant with the count of its rows, and their earliest and latest time.
    tenants: Vec<(String, u64, i64, i64)>,
}

impl<'b> Content<'b> {
    fn new(origin: Origin, block: &'b Arc<Block>, signal: Signal, version: Version) -> Self {
        Self { origin, block, signal, version, digest: Digest::new(version), tenants: Vec::new() }
    }

    /// Adds a tenant. Returns the counts of its kept and its repeated rows. `progress` is told of rows.
    fn add(
        &mut self,
        tenant: &str,
        cutoff_ns: i64,
        sources: Vec<Source>,
        judge: &mut Judge<'_>,
        progress: &mut Progress<'_>,
    ) -> io::Result<(u64, u64)> {
        let needs_merge = self.needs_merge(tenant, &sources)?;
        // If every row counts, the first row of a piece stands for all. A block that yields fewer rows is refused.
        let takes_pieces = match self.origin {
            Origin::Head => !needs_merge,
            Origin::Inputs => false,
            Origin::Block => self.version != Version::First,
        };
        let mut rows = 0;
        let (mut min_ns, mut max_ns) = (i64::MAX, i64::MIN);
        let mut take = |row: Row<'_>| -> io::Result<()> {
            let time_ns = row.time_ns();
            if time_ns >= cutoff_ns && judge.keeps(row)? {
                if !takes_pieces {
                    self.digest.add(tenant, row)?;
                } else if row.row == 0 {
                    self.digest.add_piece(tenant, row.piece)?;
                }
                rows += 1;
                (min_ns, max_ns) = (min_ns.min(time_ns), max_ns.max(time_ns));
            }
            Ok(())
        };
        let mut repeated = 0;
        if needs_merge {
            let mut scan = scan_everything(self.signal, self.version, tenant, cutoff_ns, sources)?;
            while let Some(batch) = scan.next_batch()? {
                progress(batch.len() as u64)?;
                batch.rows().try_for_each(&mut take)?;
            }
            repeated = scan.stats().rows_repeated;
        } else {
            let reading = Arc::default();
            for source in &sources {
                for closed in source.pieces.iter() {
                    let piece = closed.open(&source.streams, &reading)?;
                    progress(u64::from(closed.rows()))?;
                    (0..closed.rows()).try_for_each(|row| take(Row { piece: &piece, row }))?;
                }
            }
        }
        self.digest.end_tenant();
        if rows > 0 {
            self.tenants.push((tenant.to_owned(), rows, min_ns, max_ns));
        }
        Ok((rows, repeated))
    }

    /// A merge finds repeated rows, and gives the order that the digest of version 1 needs. If the block has as many rows
    /// as the sources, its writer has found no repeats.
    fn needs_merge(&self, tenant: &str, sources: &[Source]) -> io::Result<bool> {
        let listed = self.block.position(tenant)?.map_or(0, |at| self.block.footer.sections[at].rows);
        let rows: u64 = sources.iter().flat_map(|source| source.pieces.iter()).map(|p| u64::from(p.rows())).sum();
        Ok(self.origin == Origin::Block || self.version == Version::First || rows != listed)
    }

    /// Compares the footer of the block, and then its decoded rows. `progress` is told of the block's bytes.
    fn compare(&self, progress: &mut Progress<'_>) -> io::Result<()> {
        let block = self.block;
        let agree = |is_same: bool, what: &str| match is_same {
            true => Ok(()),
            false => Err(io::Error::new(io::ErrorKind::InvalidData, format!("the block differs in its {what}"))),
        };
        let listed: Vec<_> =
            block.footer.sections.iter().map(|s| (s.tenant.clone(), s.rows, s.min_ns, s.max_ns)).collect();
        agree((block.signal, block.version) == (self.signal, self.version), "signal or version")?;
        agree(listed == self.tenants, "tenants, counts or times")?;
        agree(block.footer.digest == self.digest.finish(), "digest")?;
        let mut decoded = Self::new(Origin::Block, block, self.signal, self.version);
        let mut pay = |rows: u64| progress(rows.saturating_mul(block.summary.bytes) / block.summary.facts.max(1));
        for tenant in block.tenants() {
            let Some(source) = block.source(tenant)? else { continue };
            source.section.iter().try_for_each(Section::check_labels)?;
            let (_, repeated) = decoded.add(tenant, i64::MIN, vec![source], &mut Judge::idle(), &mut pay)?;
            agree(repeated == 0, "repeated rows")?;
        }
        agree(decoded.tenants == self.tenants && decoded.digest.finish() == self.digest.finish(), "rows")
    }
}
