//! Counting everything that one replica holds, at one position: every block from its file, and what queries would see.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use trine_store::memory::Account;
use trine_store::model::Signal;
use trine_store::shard::{
    BLOCKS_DIR, BlockDamage, BlockEntry, Books, FileCheck, Ledger, ObjectSource, SealedFacts, Seen, ShardView,
    entry_of, recount_block, recount_file,
};
use trine_store::{rows, tsdb};

use super::{NodeLedger, books_row, books_rows};
use crate::host::pace::Pace;
use crate::rpc::proto::{Recount, RecountRow};
use crate::shard::{Complaint, LedgerCut, Pool, ShardHandle, WorkError};

/// Rests between two steps are not shorter than this.
const REST_MIN: Duration = Duration::from_millis(5);

/// Facts by tenant, as the books name it, and signal.
type Counts<T> = BTreeMap<(String, Signal), T>;

/// Reason why a replica could not be counted.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecountError {
    #[error("block {file} is in quarantine; verify again once it is healed")]
    Lost { file: String },
    #[error("block {file}")]
    Block { file: String, source: Box<WorkError> },
    #[error(transparent)]
    Damaged(#[from] BlockDamage),
    #[error("list tenants")]
    Tenants(#[source] tsdb::Error),
    #[error("{signal} of tenant {tenant}")]
    Tenant { signal: &'static str, tenant: Arc<str>, source: Box<WorkError> },
    #[error("the node is stopping")]
    Stopping,
    #[error(transparent)]
    Replica(#[from] WorkError),
}

/// Counts a replica. Without `reads_cold`, it trusts the footers of cold blocks.
pub(super) async fn recount(
    ledger: &NodeLedger,
    handle: &ShardHandle,
    reads_cold: bool,
    pace: &mut Pace,
) -> Result<Recount, RecountError> {
    let mut cut = handle.cut().await?;
    let blocks_count = cut.manifest.blocks.len();
    let unread = if reads_cold { Counts::new() } else { leave_out_cold(&mut cut) };
    let books = &cut.books;
    if let [lost, ..] = cut.view.lost()[..] {
        return Err(RecountError::Lost { file: lost.to_owned() });
    }
    let mut in_blocks = count_blocks(ledger, handle, &cut, books, pace).await?;
    let mut seen = count_views(ledger, &cut, books).await?;
    for (key, facts) in unread {
        *in_blocks.entry(key.clone()).or_default() += facts;
        seen.entry(key).or_default().readable += facts;
    }
    let keys = books.rows().map(|(tenant, signal, _)| (tenant.to_owned(), signal));
    let mut rows: Counts<RecountRow> = keys.map(|key| (key, RecountRow::default())).collect();
    seen.keys().for_each(|key| {
        rows.entry(key.clone()).or_default();
    });
    for (key, facts) in in_blocks {
        rows.entry(key).or_default().in_blocks = facts;
    }
    for (key, row) in &mut rows {
        let (seen, b) = (seen.remove(key).unwrap_or_default(), books.get(&key.0, key.1));
        // What seals have left out is in no file: the books know it from the seals alone.
        (row.readable, row.shadowed) = (seen.readable, seen.shadowed + b.folded);
        // Hidden facts count with those that a compaction has removed: queries see neither.
        let hidden = Books {
            expired: b.expired + seen.expired,
            deleted: b.deleted + seen.deleted,
            moved: b.moved + seen.moved,
            ..b
        };
        row.books = Some(books_row(&key.0, key.1, &hidden));
    }
    Ok(Recount {
        shard: handle.shard,
        replica: handle.replica,
        position: cut.view.position,
        since: books.since,
        rows: rows.into_values().collect(),
        unread_blocks: (blocks_count - cut.manifest.blocks.len()) as u64,
        sealed_position: cut.manifest.last_seal(),
        sealed_rows: books_rows(&cut.manifest.ledger),
    })
}

/// Takes the cold blocks out of a cut, and returns the facts that their footers name.
fn leave_out_cold(cut: &mut LedgerCut) -> Counts<u64> {
    let mut counts = Counts::new();
    let mut add =
        |signal, (tenant, facts)| *counts.entry((cut.books.name_of(tenant).to_owned(), signal)).or_default() += facts;
    for block in cut.view.metrics.blocks.iter().filter(|block| block.is_cold()) {
        block.tenant_facts().for_each(|row| add(Signal::Metrics, row));
    }
    for block in cut.view.logs.blocks.iter().chain(&cut.view.traces.blocks).filter(|block| block.is_cold()) {
        block.tenant_facts().for_each(|row| add(block.signal(), row));
    }
    counts.retain(|_, facts| *facts > 0);
    cut.view = Arc::new(cut.view.without_cold());
    Arc::make_mut(&mut cut.manifest).blocks.retain(|entry| entry.cold.is_none());
    counts
}

/// The pool for a count. Seals must not wait behind one that waits for the bucket.
fn pool_of(ledger: &NodeLedger, cut: &LedgerCut) -> Pool {
    if cut.manifest.blocks.iter().any(|entry| entry.cold.is_some()) {
        Pool::new(1)
    } else {
        ledger.context.pool.clone()
    }
}

/// Decodes every block of the cut's manifest from its file.
async fn count_blocks(
    ledger: &NodeLedger,
    handle: &ShardHandle,
    cut: &LedgerCut,
    books: &Ledger,
    pace: &mut Pace,
) -> Result<Counts<u64>, RecountError> {
    let mut counts: Counts<u64> = BTreeMap::new();
    for entry in &cut.manifest.blocks {
        let counted = match count_block(ledger, handle, entry, pace).await {
            Ok(counted) => counted,
            // It was healed meanwhile by a copy that is encoded in another way.
            Err(error) => match entry_of(&handle.observed().manifest.load(), &entry.file).cloned() {
                Some(healed) if healed != *entry => count_block(ledger, handle, &healed, pace).await?,
                _ => return Err(error),
            },
        };
        for SealedFacts { tenant, facts, .. } in counted.into_iter().filter(|c| c.facts > 0) {
            *counts.entry((books.name_of(&tenant).to_owned(), entry.signal)).or_default() += facts;
        }
    }
    Ok(counts)
}

/// Reads the file from the disk at the pace, then decodes it.
async fn count_block(
    ledger: &NodeLedger,
    handle: &ShardHandle,
    entry: &BlockEntry,
    pace: &mut Pace,
) -> Result<Vec<SealedFacts>, RecountError> {
    let failed = |source: WorkError| RecountError::Block { file: entry.file.clone(), source: source.into() };
    let dir = crate::shard::directory(&ledger.context.config.data_dir, handle.shard, handle.replica);
    let path = dir.join(BLOCKS_DIR).join(&*entry.local_file());
    let (opening, opened) = (path.clone(), entry.clone());
    let check = ledger.context.pool.run(move || FileCheck::open(&opening, &opened)).await;
    let check = check.map_err(|e| failed(e.into()))?.map_err(|e| failed(e.into()))?;
    let checked = match check {
        Err(damage) => Err(damage),
        Ok(mut check) => loop {
            let stepped = ledger.context.pool.run(move || (check.step(), check)).await;
            let (step, stepped) = stepped.map_err(|e| failed(e.into()))?;
            check = stepped;
            match step {
                Ok(0) => break Ok(()),
                Ok(bytes) => {
                    pace.take(bytes as u64).await;
                    ledger.verifications.update().bytes_done += bytes as u64;
                }
                Err(damage) => break Err(damage),
            }
        },
    };
    if let Err(damage) = checked {
        handle.complain(Complaint::Damage(damage.clone())).await;
        return Err(damage.into());
    }
    let counting = entry.clone();
    let counted = match entry.cold.as_ref().map(|object| ledger.context.cold.clone().open(object)) {
        Some(object) => Pool::new(1).run(move || recount_file(object, &counting)).await,
        None => ledger.context.pool.run(move || recount_block(&path, &counting)).await,
    };
    counted.map_err(|e| failed(e.into()))?.map_err(|e| failed(e.into()))
}

/// Counts what queries of each tenant would see in the cut. `shadowed` is with what its heads have left out so far.
async fn count_views(ledger: &NodeLedger, cut: &LedgerCut, books: &Ledger) -> Result<Counts<Seen>, RecountError> {
    let view = &cut.view;
    let pool = pool_of(ledger, cut);
    let account = ledger.context.budget.queries.account();
    let mut counts: Counts<Seen> = BTreeMap::new();
    let metrics = view.metrics.tenants().map_err(RecountError::Tenants)?;
    let (logs, traces) = (view.logs.tenants(), view.traces.tenants());
    let tenants = metrics.iter().map(|t| (t.clone(), Signal::Metrics));
    let tenants = tenants.chain(logs.iter().map(|t| (t.clone(), Signal::Logs)));
    for (tenant, signal) in tenants.chain(traces.iter().map(|t| (t.clone(), Signal::Traces))) {
        let failed = |source: WorkError| RecountError::Tenant {
            signal: signal.as_str(),
            tenant: tenant.clone(),
            source: source.into(),
        };
        let mut count = begin(&pool, view, &tenant, signal, &account).await.map_err(failed)?;
        let total = counts.entry((books.name_of(&tenant).to_owned(), signal)).or_default();
        total.shadowed += dropped(cut, &tenant, signal);
        loop {
            let began = tokio::time::Instant::now();
            let stepped = pool.run(move || (count.step(), count)).await;
            let (step, stepped) = stepped.map_err(|e| failed(e.into()))?;
            count = stepped;
            let Some(seen) = step.map_err(failed)? else { break };
            total.add(&seen);
            ledger.verifications.update().facts_counted += seen.total() - seen.shadowed;
            // Half of a thread at most: the other half belongs to seals and queries.
            let took = began.elapsed();
            if took > REST_MIN {
                tokio::time::sleep(took).await;
            }
            if *ledger.context.stopping.borrow() {
                return Err(RecountError::Stopping);
            }
        }
    }
    counts.retain(|_, seen| *seen != Seen::default());
    Ok(counts)
}

fn dropped(cut: &LedgerCut, tenant: &str, signal: Signal) -> u64 {
    match signal {
        Signal::Metrics => cut.view.metrics.heads.iter().map(|head| head.dropped(tenant)).sum(),
        Signal::Logs => cut.view.logs.heads.iter().map(|head| head.dropped(tenant)).sum(),
        Signal::Traces => cut.view.traces.heads.iter().map(|head| head.dropped(tenant)).sum(),
    }
}

/// A count on its way, of any signal.
enum Count {
    Series(tsdb::CountSeries),
    Rows(rows::CountRows),
}

impl Count {
    fn step(&mut self) -> Result<Option<Seen>, WorkError> {
        Ok(match self {
            Self::Series(count) => count.step()?,
            Self::Rows(count) => count.step()?,
        })
    }
}

async fn begin(
    pool: &Pool,
    view: &ShardView,
    tenant: &Arc<str>,
    signal: Signal,
    account: &Account,
) -> Result<Count, WorkError> {
    let (view, tenant, account) = (view.clone(), tenant.clone(), account.clone());
    let begin = move || {
        Ok(match signal {
            Signal::Metrics => Count::Series(view.metrics.count(&tenant, &account)?),
            Signal::Logs => Count::Rows(view.logs.count(&tenant, &account)?),
            Signal::Traces => Count::Rows(view.traces.count(&tenant, &account)?),
        })
    };
    pool.run(begin).await?
}
