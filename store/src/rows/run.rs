//! A run: sorted, compressed granules of one head, in memory. Log lines stay whole, and have no filter.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::config::HeadConfig;
use super::demand::Demand;
use super::error::Result;
use super::format::Version;
use super::granule::Granule;
use super::piece::{ClosedPiece, Piece, Source};
use super::stream_table::StreamTable;
use super::tail::TailBatch;
use super::write::{GranuleLimits, scan_everything, write_granules};
use crate::block_cache::BlockCache;
use crate::model::Signal;

/// Immutable; covers a contiguous stretch of log positions.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) granules: Vec<(Arc<str>, Arc<Granule>)>,
    /// Memory of the compressed bytes and of their directory entries.
    pub(crate) bytes: u64,
    /// Body bytes of the parts that it was made of.
    pub(crate) raw_bytes: usize,
    /// Repeated rows that were left out on the way here, of the tenants that had any.
    pub(crate) dropped: BTreeMap<Arc<str>, u64>,
}

impl Run {
    /// The tenant's granules.
    pub(crate) fn of_tenant<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = ClosedPiece> + 'a {
        self.granules.iter().filter(move |(t, _)| **t == *tenant).map(|(_, g)| ClosedPiece::Granule(g.clone()))
    }
}

/// Sorts and compresses runs and tail batches, oldest first, into one run.
pub(crate) fn build_run(
    (signal, version): (Signal, Version),
    config: &HeadConfig,
    streams: &Arc<StreamTable>,
    runs: &[Arc<Run>],
    tail: &[Arc<TailBatch>],
) -> Result<Run> {
    let in_runs = runs.iter().flat_map(|r| r.granules.iter().map(|(t, _)| t));
    let tenants: BTreeSet<&Arc<str>> = in_runs.chain(tail.iter().map(|b| &b.tenant)).collect();
    let raw_bytes = runs.iter().map(|run| run.raw_bytes).chain(tail.iter().map(|batch| batch.raw_bytes())).sum();
    let mut run = Run { granules: Vec::new(), bytes: 0, raw_bytes, dropped: BTreeMap::new() };
    for (tenant, count) in runs.iter().flat_map(|r| &r.dropped) {
        *run.dropped.entry(tenant.clone()).or_default() += count;
    }
    let origin = BlockCache::register();
    for tenant in tenants {
        let sources = sources_of(signal, tenant, streams, runs, tail);
        let limits = GranuleLimits::of_run(signal, config, version);
        let scan = scan_everything(signal, version, tenant, i64::MIN, sources)?;
        let renumber = |piece: &Piece, row| piece.stream_ref(row);
        let dropped = write_granules(signal, scan, limits, &renumber, &mut |_| Ok(true), &mut |meta, bytes| {
            run.bytes += (bytes.len() + meta.memory_bytes()) as u64;
            let granule = Granule::new(meta, Arc::new(Bytes::from(bytes.into_boxed_slice())), 0);
            let demand = Some(Demand::default());
            run.granules.push((tenant.clone(), Arc::new(Granule { origin, demand, ..granule })));
            Ok(())
        })?;
        if dropped > 0 {
            *run.dropped.entry(tenant.clone()).or_default() += dropped;
        }
    }
    Ok(run)
}

/// The tenant's pieces of some runs and the tail after them. Log rows are one source, because their streams
/// are selected once for each. Spans have a source for each run and for the tail, because each has its own order.
pub(crate) fn sources_of(
    signal: Signal,
    tenant: &str,
    streams: &Arc<StreamTable>,
    runs: &[Arc<Run>],
    tail: &[Arc<TailBatch>],
) -> Vec<Source> {
    let of_tail = tail.iter().filter(|b| *b.tenant == *tenant).map(|b| ClosedPiece::Tail(b.clone()));
    match signal {
        Signal::Traces => {
            let lists = runs.iter().map(|run| run.of_tenant(tenant).collect::<Vec<_>>()).chain([of_tail.collect()]);
            lists.filter(|list| !list.is_empty()).map(|list| Source::new(streams.clone(), list)).collect()
        }
        Signal::Logs | Signal::Metrics => {
            let of_runs = runs.iter().flat_map(|run| run.of_tenant(tenant));
            vec![Source::new(streams.clone(), of_runs.chain(of_tail).collect())]
        }
    }
}
