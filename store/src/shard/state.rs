//! The state machine of one shard: deterministic, pure, owned by its shard actor.
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::codec;
use crate::entry::{Entry, EntryPart, NewDef, SealReason, Stamp};
use crate::generator::Generator;
use crate::level::Level;
use crate::limits::{Cutoffs, DeleteSeries, DeleteStep, Limits, LineTombstone, LinesStep, Tombstone};
use crate::lost::{Loss, LossReason};
use crate::model::tenant::Companion;
use crate::model::{Signal, Slot, Spreads};
use crate::objects::{ObjectChange, Objects};
use crate::part::RowsBody;
use crate::registers::{RegisterRefusal, Registers};
use crate::rows::{self, RowsHead, RowsView, StreamRef};
use crate::shard::{
    BlockEntry, Child, CompactRequest, Compaction, DedupWindow, Ledger, LogPosition, Manifest, ManifestLimits,
    PartOutcome, ShardView,
};
use crate::slots::{PastSplit, Share, Split};
use crate::tsdb::{self, MetricsHead, MetricsView, SeriesRef};

mod sealing;
mod tenants;

/// Stands in the table of references for a stream whose head was sealed.
const SEALED_REF: u32 = u32::MAX;

/// What applying an entry did.
#[derive(Debug)]
pub enum Applied {
    /// One outcome a part, in order.
    Parts(Vec<PartOutcome>),
    /// The entry's references belong to another table, or a split came before it: the proposer starts a new one and proposes the parts again.
    UnknownTable,
    /// A compaction was noted in [`ShardState::pending`].
    Compacting,
    /// The view of readers was limited, the shard's feature level was raised, or the generator took a command.
    Limited,
    /// New version of a register, 0 after a deletion.
    Register(Result<u64, RegisterRefusal>),
    /// The head was frozen; write it with [`super::SealJob::run`] and report to [`ShardState::sealed`].
    Sealed(Box<super::SealJob>),
}

/// Heads and blocks of one shard, the reference table of its log, and its deduplication window.
#[derive(Debug)]
pub struct ShardState {
    shard: u32,
    level: Level,
    position: LogPosition,
    membership: Option<(LogPosition, Vec<u8>)>,
    epoch: u64,
    table: u64,
    refs: Vec<(Signal, u32)>,
    dedup: DedupWindow,
    limits: ManifestLimits,
    pending: Vec<Compaction>,
    objects: Arc<Objects>,
    /// Log indexes of the sealing heads of metrics, oldest first.
    frozen: Vec<u64>,
    /// For each seal that is not on disk: the signal that it seals by itself, if any.
    sealing: VecDeque<Option<Signal>>,
    /// [`Manifest::ahead`] at the start. Blocks have the rows of earlier entries already.
    ahead: [u64; Signal::ALL.len()],
    /// Level of the last seal of all signals.
    sealed_level: Level,
    /// Account of the facts that were applied.
    ledger: Ledger,
    registers: Registers,
    generator: Generator,
    /// Time of the last entry that had one, Unix ms.
    time_ms: u64,
    /// Signals of the parts in the open head.
    touched: BTreeSet<Signal>,
    pub metrics: MetricsHead,
    pub logs: RowsHead,
    pub traces: RowsHead,
    config: super::ShardConfig,
    metrics_view: MetricsView,
    logs_view: RowsView,
    traces_view: RowsView,
}

impl ShardState {
    /// An empty shard, or the shard that `manifest` and its opened blocks describe.
    pub fn new(shard: u32, config: super::ShardConfig, recovered: Option<(Manifest, super::OpenBlocks)>) -> Self {
        let (manifest, mut blocks) = recovered.unwrap_or_default();
        blocks.describe_lost(&manifest.ledger);
        let cache = Some(config.block_cache.clone());
        let arrivals = Arc::new(rows::Arrivals::after(manifest.last_seal()));
        let mut state = Self {
            shard,
            level: manifest.level,
            position: manifest.position,
            membership: manifest.membership,
            epoch: manifest.epoch,
            table: 0,
            refs: Vec::new(),
            dedup: manifest.dedup,
            limits: manifest.limits,
            pending: manifest.pending,
            objects: manifest.objects,
            frozen: Vec::new(),
            sealing: VecDeque::new(),
            ahead: manifest.ahead,
            sealed_level: manifest.level,
            ledger: manifest.ledger,
            registers: manifest.registers,
            generator: manifest.generator.restore().at(manifest.level),
            time_ms: manifest.time_ms,
            touched: BTreeSet::new(),
            metrics: MetricsHead::new(config.metrics.clone()).at(manifest.level),
            logs: RowsHead::new(Signal::Logs, config.rows.clone()).at(manifest.level),
            traces: RowsHead::new(Signal::Traces, config.rows.clone()).at(manifest.level),
            config,
            metrics_view: MetricsView { blocks: blocks.metrics, ..MetricsView::default() },
            logs_view: RowsView { blocks: blocks.logs, cache: cache.clone(), arrivals, ..RowsView::new(Signal::Logs) },
            traces_view: RowsView { blocks: blocks.traces, cache, ..RowsView::new(Signal::Traces) },
        };
        state.limit_views();
        state
    }

    /// Feature level of the shard at the position.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Last applied position.
    pub fn position(&self) -> LogPosition {
        self.position
    }

    pub fn membership(&self) -> Option<&(LogPosition, Vec<u8>)> {
        self.membership.as_ref()
    }

    /// Counts of apply up to the position; those of blocks are as old as the last start ([`Ledger::with_blocks_of`]).
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Heads that are being written to blocks.
    pub fn sealing_count(&self) -> usize {
        self.sealing.len()
    }

    /// Bytes of memory of the open head, all signals.
    pub fn head_bytes(&self) -> u64 {
        self.metrics.stats().bytes + self.logs.stats().bytes + self.traces.stats().bytes
    }

    /// Facts in the open head, all signals.
    pub fn head_facts(&self) -> u64 {
        self.metrics.stats().facts + self.logs.stats().facts + self.traces.stats().facts
    }

    /// Records a position that carries no data (a blank entry).
    pub fn skip(&mut self, position: LogPosition) {
        self.position = position;
    }

    /// Records the group's membership.
    pub fn set_membership(&mut self, position: LogPosition, bytes: Vec<u8>) {
        self.position = position;
        self.membership = Some((position, bytes));
    }

    /// Applies one entry. An error means bytes that no proposer of a known version makes: the replica must stop.
    pub fn apply(&mut self, position: LogPosition, entry: &[u8]) -> Result<Applied, codec::Error> {
        let stamp = Stamp::read(entry).unwrap_or(Stamp { time_ms: self.time_ms, splits: 0 });
        let entry = Entry::decode(entry)?;
        self.position = position;
        self.time_ms = stamp.time_ms;
        match entry {
            // Its leader has checked its facts against slots that the shard no longer has.
            Entry::Write { .. } if stamp.splits != self.splits_count() => Ok(Applied::UnknownTable),
            // Its leader checks the parts again, and then refuses those of the closed tenant.
            Entry::Write { ref parts, .. } if parts.iter().any(|part| self.is_closed(part.tenant)) => {
                Ok(Applied::UnknownTable)
            }
            Entry::Split { split, spreads } => Ok(self.split(split, spreads)),
            Entry::Write { table, first_ref, defs, parts } => {
                if !self.enter_table(table, first_ref) {
                    return Ok(Applied::UnknownTable);
                }
                self.define(&defs)?;
                let is_unknown = |reference: &u32| self.refs.get(*reference as usize).is_none_or(|r| r.1 == SEALED_REF);
                if parts.iter().any(|part| part.refs.iter().any(is_unknown)) {
                    return Ok(Applied::UnknownTable);
                }
                parts.iter().map(|p| self.apply_part(position.index, p)).collect::<Result<_, _>>().map(Applied::Parts)
            }
            Entry::Seal { reason } => Ok(Applied::Sealed(Box::new(self.freeze(reason)))),
            Entry::SealRows(signal) => Ok(self.freeze_rows(signal)),
            Entry::Compact(request) => {
                self.note_compaction(request, None);
                Ok(Applied::Compacting)
            }
            Entry::GiveUp { .. } if self.level < Level::FOURTH => Ok(Applied::Limited),
            Entry::GiveUp { request, loss } => Ok(self.give_up(request, loss)),
            Entry::Expire { signal, cutoffs } => {
                Arc::make_mut(&mut self.limits.cutoffs[signal as usize - 1]).advance(&cutoffs);
                self.limit_views();
                Ok(Applied::Limited)
            }
            Entry::Rewind { signal, now_ms, cutoffs } => Ok(self.rewind(signal, now_ms, &cutoffs)),
            Entry::Delete(delete) => Ok(self.delete(position.index, delete)),
            Entry::Raise { level } => Ok(self.raise(level)),
            // A manifest of level 1 would not keep it.
            Entry::Register { .. } if self.level < Level::SECOND => Ok(Applied::Register(Err(RegisterRefusal::Level))),
            Entry::Register { change, .. }
                if self.limits.share.as_ref().is_some_and(|share| !share.slots().contains(Slot(change.slot))) =>
            {
                Ok(Applied::Register(Err(RegisterRefusal::Moved)))
            }
            Entry::Register { change, seen } => {
                Ok(Applied::Register(self.registers.change_at(self.level, position.index, change, seen)))
            }
            Entry::AgeStreams(_) if self.level < Level::SECOND => Ok(Applied::Limited),
            Entry::DeleteLines(step) if self.level < step.level() => Ok(Applied::Limited),
            Entry::DeleteLines(step) => Ok(self.delete_lines(position.index, step)),
            Entry::DeleteTenant(step) => Ok(self.delete_tenant(&step)),
            Entry::AgeStreams(change) => {
                self.limits.lines.ages.apply(change);
                self.limit_views();
                Ok(Applied::Limited)
            }
            Entry::Objects(change) => Ok(self.change_objects(change)),
            Entry::Generator(command) => {
                if self.level >= Level::SECOND {
                    self.generator.apply(command);
                    // A shard that closes the tenant later may still ship its counts.
                    self.generator.forget_closed(self.limits.cutoffs(Signal::Traces));
                }
                Ok(Applied::Limited)
            }
        }
    }

    fn rewind(&mut self, signal: Signal, now_ms: u64, to: &Cutoffs) -> Applied {
        if self.level >= Level::FOURTH {
            let unit = if signal == Signal::Metrics { 1 } else { 1_000_000 };
            let now = i64::try_from(now_ms).unwrap_or(i64::MAX).saturating_mul(unit);
            Arc::make_mut(&mut self.limits.cutoffs[signal as usize - 1]).rewind(now, to);
            self.limits.lines.ages.now_ms = self.limits.lines.ages.now_ms.min(now_ms);
            self.limit_views();
            self.note_removal(signal, None);
        }
        Applied::Limited
    }

    fn raise(&mut self, level: Level) -> Applied {
        let was_below_fourth = self.level < Level::FOURTH;
        self.level = self.level.max(level);
        self.metrics.raise(self.level);
        self.logs.raise(self.level);
        self.traces.raise(self.level);
        self.generator.raise(self.level);
        // The window does not know which parts the deletions of lower levels have hit.
        if was_below_fourth && !self.limits.deletes.is_empty() {
            Signal::ALL.into_iter().for_each(|signal| self.note_removal(signal, None));
        }
        Applied::Limited
    }

    /// Lets earlier parts of a tenant, or of all tenants, restore their data when they are sent again.
    fn note_removal(&mut self, signal: Signal, tenant: Option<&str>) {
        if self.level >= Level::FOURTH {
            self.dedup.note_removal(self.position.index, signal, tenant);
        }
    }

    fn note_compaction(&mut self, request: CompactRequest, loss: Option<Loss>) {
        self.pending.push(Compaction {
            index: self.position.index,
            cutoffs: self.limits.cutoffs(request.signal).clone(),
            lines: self.limits.lines.to_remove(request.signal),
            share: self.limits.share.clone(),
            request,
            loss,
        });
    }

    /// Cancels the merges that wait for lost blocks, and notes a compaction that drops these blocks.
    fn give_up(&mut self, request: CompactRequest, loss: Loss) -> Applied {
        let waits = |merge: &Compaction| merge.request.inputs.iter().any(|file| request.inputs.contains(file));
        self.pending.retain(|noted| noted.loss.is_some() || !waits(noted));
        if loss.reason == LossReason::Requested {
            self.note_removal(request.signal, None);
        }
        self.note_compaction(request, Some(loss));
        // The last manifest may be of level 3, which has no place for the count.
        Applied::Sealed(Box::new(self.freeze(SealReason::Requested)))
    }

    fn change_objects(&mut self, change: ObjectChange) -> Applied {
        let is_round = matches!(change, ObjectChange::Round(_));
        Arc::make_mut(&mut self.objects).apply(change);
        if is_round { Applied::Sealed(Box::new(self.freeze(SealReason::Requested))) } else { Applied::Limited }
    }

    /// Objects at the position.
    pub fn objects(&self) -> &Arc<Objects> {
        &self.objects
    }

    fn splits_count(&self) -> u16 {
        self.limits.share.as_ref().map_or(0, |share| share.splits().len() as u16)
    }

    /// Gives the upper slots to a new shard, which the seal at this position writes. A repeated split changes nothing.
    fn split(&mut self, split: Split, spreads: Spreads) -> Applied {
        let before = self.limits.share.as_deref();
        if self.level < Level::SECOND || before.is_some_and(|share| share.slots() != split.before) {
            return Applied::Limited;
        }
        let past = PastSplit { split, index: self.position.index, time_ms: self.time_ms, is_child: false };
        self.limits.share = Some(Arc::new(Share::after(before, past, spreads)));
        let registers = self.registers.within(split.moved());
        self.registers = self.registers.within(split.kept());
        let child = Child { shard: split.child, registers, generator: self.generator.split_off(split.moved()) };
        let job = super::SealJob { child: Some(child), ..self.freeze(SealReason::Requested) };
        // Half of the series have moved.
        self.metrics = MetricsHead::new(self.config.metrics.clone()).at(self.level);
        Applied::Sealed(Box::new(job))
    }

    /// Time of the last entry that had one, Unix ms; 0 without any.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Whether the entry's references can be understood: same table at the same length, or the start of a new one.
    fn enter_table(&mut self, table: u64, first_ref: u32) -> bool {
        if first_ref == 0 && table != self.table {
            self.table = table;
            self.refs.clear();
        }
        table == self.table && first_ref as usize == self.refs.len()
    }

    fn define(&mut self, defs: &[NewDef<'_>]) -> Result<(), codec::Error> {
        let mut tenant: Arc<str> = Arc::from("");
        for def in defs {
            if *tenant != *def.tenant {
                tenant = Arc::from(def.tenant);
            }
            let reference = match def.signal {
                Signal::Metrics => self.metrics.resolve(&tenant, def.hash, def.key)?.0,
                Signal::Logs => self.logs.resolve(&tenant, def.hash, def.key)?.0,
                Signal::Traces => self.traces.resolve(&tenant, def.hash, def.key)?.0,
            };
            self.refs.push((def.signal, reference));
        }
        Ok(())
    }

    fn apply_part(&mut self, index: u64, part: &EntryPart<'_>) -> Result<PartOutcome, codec::Error> {
        // At level 1 manifests do not keep this time. So no replica may know it, or those that restart would judge otherwise.
        let assigned_ns = if self.level >= Level::SECOND { part.assigned_ns } else { 0 };
        let known = self.dedup.get(index, part.digest, assigned_ns);
        let restored_ns = known.as_ref().and_then(|_| self.dedup.time_to_restore(part));
        let rows_ns = restored_ns.unwrap_or(part.assigned_ns);
        let is_in_blocks = index < self.ahead[part.signal as usize - 1];
        if let Some(known) = known.filter(|_| restored_ns.is_none()) {
            if !is_in_blocks {
                self.ledger.count_repeated(part.tenant, part.signal, &known);
            }
            return Ok(known);
        }
        let tenant: Arc<str> = Arc::from(part.tenant);
        let refs = part.refs.iter().map(|r| self.refs[*r as usize]);
        if refs.clone().any(|(signal, _)| signal != part.signal) {
            return Err(codec::Error::Invalid { what: "signal of a reference", at: 0 });
        }
        let outcome = match part.signal {
            Signal::Metrics => {
                let refs: Vec<_> = refs.map(|(_, r)| SeriesRef(r)).collect();
                // [`Entry::decode`] has checked the body.
                self.metrics.append_checked(&tenant, index, &refs, part.body)?
            }
            Signal::Logs if is_in_blocks => rows_of(part)?,
            Signal::Logs => {
                let refs: Vec<_> = refs.map(|(_, r)| StreamRef(r)).collect();
                let outcome = self.logs.append(&tenant, index, &refs, part.body, rows_ns)?;
                if outcome.accepted > 0 {
                    self.logs.announce(Arc::make_mut(&mut self.logs_view.arrivals));
                }
                outcome
            }
            Signal::Traces => {
                let refs: Vec<_> = refs.map(|(_, r)| StreamRef(r)).collect();
                let outcome = match is_in_blocks {
                    true => rows_of(part)?,
                    false => self.traces.append(&tenant, index, &refs, part.body, rows_ns)?,
                };
                // Spans that are restored were counted at their first coming.
                if restored_ns.is_none() {
                    let streams = refs.iter().map(|stream| self.traces.stream_key(*stream));
                    self.generator.count(&tenant, streams, part.body, outcome.accepted)?;
                }
                outcome
            }
        };
        self.dedup.insert(index, part.digest, restored_ns.unwrap_or(assigned_ns), &outcome);
        if !is_in_blocks {
            self.touched.insert(part.signal);
            self.ledger.count_applied(part.tenant, part.signal, &outcome);
        }
        Ok(outcome)
    }

    /// Hides what was written before from readers. The head is closed at this position, so that what comes after is elsewhere.
    fn delete(&mut self, index: u64, delete: DeleteSeries) -> Applied {
        if !self.limits.remember(delete.id) {
            return Applied::Limited;
        }
        self.generator.delete(&delete);
        self.note_removal(Signal::Metrics, Some(&delete.tenant));
        self.limits.tombstones.push(Arc::new(Tombstone { index, delete }));
        let job = self.freeze(SealReason::Requested);
        self.limit_views();
        Applied::Sealed(Box::new(job))
    }

    /// Steps may come late or twice. So the shard remembers a request from its removal or cancellation on, and takes no
    /// earlier step of it any more.
    fn delete_lines(&mut self, index: u64, LinesStep { step, delete }: LinesStep) -> Applied {
        let (limits, id) = (&mut self.limits, delete.id);
        let is_past =
            limits.deletes.contains(&id) || limits.lines.tombstones.get(id).is_some_and(|t| t.removes_at.is_some());
        match step {
            DeleteStep::Hide | DeleteStep::Remove if is_past => {}
            DeleteStep::Hide => limits.lines.tombstones.put(LineTombstone { delete, removes_at: None }),
            DeleteStep::Remove => {
                limits.remember(id);
                self.note_removal(delete.signal(), Some(&delete.tenant));
                self.note_removal(delete.signal(), Some(&Companion::Kept.of(&delete.tenant)));
                self.limits.lines.tombstones.put(LineTombstone { delete, removes_at: Some(index) });
                return Applied::Sealed(Box::new(self.freeze(SealReason::Requested)));
            }
            DeleteStep::Cancel => {
                limits.remember(id);
                limits.lines.tombstones.retain(|tombstone| tombstone.delete.id != id);
            }
        }
        self.limit_views();
        Applied::Limited
    }

    /// Gives the views what their readers must not see.
    fn limit_views(&mut self) {
        let cutoffs = |signal| self.limits.cutoffs(signal).clone();
        self.logs_view.cutoffs = cutoffs(Signal::Logs);
        self.logs_view.hidden = self.limits.lines.clone();
        self.logs_view.share = self.limits.share.clone();
        self.traces_view.share = self.limits.share.clone();
        self.traces_view.hide_traces(&self.limits.lines.tombstones);
        self.traces_view.cutoffs = cutoffs(Signal::Traces);
        self.metrics_view.limits = Arc::new(Limits {
            cutoffs: cutoffs(Signal::Metrics),
            tombstones: self.limits.tombstones.clone(),
            frozen: self.frozen.clone(),
            share: self.limits.share.clone(),
        });
    }

    /// Compactions that were applied and not carried out, in log order; some may be void ([`Compaction::settle`]).
    pub fn pending(&self) -> &[Compaction] {
        &self.pending
    }

    /// Forgets compactions that are done or void. Every seal before them must be in `manifest`.
    pub fn settle_pending(&mut self, manifest: &Manifest) {
        Compaction::settle(&mut self.pending, manifest);
    }

    /// Counters of spans at the position.
    pub fn generator(&self) -> &Generator {
        &self.generator
    }

    /// Registers at the position.
    pub fn registers(&self) -> &Registers {
        &self.registers
    }

    /// What readers do not see, at the position.
    pub fn limits(&self) -> &ManifestLimits {
        &self.limits
    }

    /// A compaction is on disk: readers take the new block from now on, in the place of the first of the old ones.
    pub fn swapped(&mut self, swapped: &super::Swapped) {
        fn swap<B>(places: &mut Vec<Arc<B>>, added: &[Arc<B>], is_removed: impl Fn(&B) -> bool) {
            let at = places.iter().position(|b| is_removed(b)).unwrap_or(places.len());
            places.retain(|b| !is_removed(b));
            places.splice(at..at, added.iter().cloned());
        }
        let super::Swapped { signal, added, removed, manifest } = swapped;
        let is_removed = |name: &str| removed.iter().any(|file| file == name);
        match signal {
            Signal::Metrics => swap(&mut self.metrics_view.blocks, &added.metrics, |b| is_removed(b.name())),
            Signal::Logs => swap(&mut self.logs_view.blocks, &added.logs, |b| is_removed(b.name())),
            Signal::Traces => swap(&mut self.traces_view.blocks, &added.traces, |b| is_removed(b.name())),
        }
        self.forget_unneeded(manifest);
    }

    /// Forgets tombstones and objects that a manifest on disk has forgotten.
    pub fn forget_unneeded(&mut self, manifest: &Manifest) {
        self.objects = manifest.live_objects(&self.objects);
        // Those that it does not know yet concern heads.
        let known = &manifest.limits.tombstones;
        self.limits.tombstones.retain(|t| t.index > manifest.position.index || known.contains(t));
        let is_known = |id: u64| manifest.limits.lines.tombstones.get(id).is_some();
        let is_newer = |t: &LineTombstone| t.removes_at.is_none_or(|index| index > manifest.position.index);
        self.limits.lines.tombstones.retain(|t| is_newer(t) || is_known(t.delete.id));
        self.limit_views();
    }

    /// A block's file is damaged and gone: what concerns it is an error from now on. Whether such a block was there.
    pub fn lose(&mut self, entry: &BlockEntry) -> bool {
        fn hide<B>(blocks: &mut [Arc<B>], is_it: impl Fn(&B) -> bool, lost: fn(&Arc<B>) -> B) -> bool {
            blocks.iter_mut().find(|block| is_it(block)).map(|block| *block = Arc::new(lost(block))).is_some()
        }
        match entry.signal {
            Signal::Metrics => hide(&mut self.metrics_view.blocks, |b| b.name() == entry.file, |b| b.as_lost()),
            Signal::Logs => hide(&mut self.logs_view.blocks, |b| b.name() == entry.file, rows::Block::as_lost),
            Signal::Traces => hide(&mut self.traces_view.blocks, |b| b.name() == entry.file, rows::Block::as_lost),
        }
    }

    /// Puts the blocks, each found by its name, in the place of what readers see by that name. Whether all were there.
    pub fn replace(&mut self, blocks: &super::OpenBlocks) -> bool {
        fn put<B>(places: &mut [Arc<B>], block: &Arc<B>, name: impl Fn(&B) -> &str) -> bool {
            let place = places.iter_mut().find(|b| name(b) == name(block));
            place.is_some_and(|place| {
                *place = block.clone();
                true
            })
        }
        let metrics = blocks.metrics.iter().all(|b| put(&mut self.metrics_view.blocks, b, tsdb::Block::name));
        let logs = blocks.logs.iter().all(|b| put(&mut self.logs_view.blocks, b, rows::Block::name));
        let traces = blocks.traces.iter().all(|b| put(&mut self.traces_view.blocks, b, rows::Block::name));
        metrics && logs && traces
    }

    /// What readers may see now. Copies a few `Arc`s.
    pub fn view(&mut self) -> ShardView {
        let mut metrics = self.metrics_view.clone();
        metrics.heads.push(self.metrics.view());
        let mut logs = self.logs_view.clone();
        logs.heads.push(self.logs.view());
        let mut traces = self.traces_view.clone();
        traces.heads.push(self.traces.view());
        ShardView { shard: self.shard, position: self.position.index, metrics, logs, traces }
    }
}

/// The outcome that a head would give for a part of rows.
fn rows_of(part: &EntryPart<'_>) -> Result<PartOutcome, codec::Error> {
    let (mut rows, mut accepted) = (RowsBody::new(part.body, part.refs.len() as u32)?, 0);
    while rows.next_row()?.is_some() {
        accepted += 1;
    }
    Ok(PartOutcome { accepted, ..PartOutcome::default() })
}
