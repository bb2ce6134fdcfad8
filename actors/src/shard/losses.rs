//! The end of lost blocks: the leader gives them up once they have expired, or when an operator asks (ADR 0060).
use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::warn;
use trine_store::entry::encode_give_up;
use trine_store::lost::LossReason;
use trine_store::model::Signal;
use trine_store::shard::{BlockEntry, CompactRequest, Compaction, Manifest, ShardView, entry_of};

use super::cutoffs::cutoffs_of;
use super::handle::{ShardHandle, SubmitError};
use super::healer::Complaint;
use super::room::unit_of;
use crate::host::level::Level;

/// Time that a request waits for the search for copies, and again for the new manifest.
const WAIT_MAX: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Max tenants that the description of a block names.
const TENANTS_MAX: usize = 20;

/// A block that its shard's leader cannot read. It travels between nodes from level 4 on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostBlock {
    pub shard: u32,
    pub file: String,
    pub signal: String,
    pub facts: u64,
    /// Both inclusive, Unix ms.
    pub times_ms: (i64, i64),
    pub tenants: Vec<String>,
    /// Whether every replica has answered, and none of them has a copy.
    pub is_hopeless: bool,
    pub is_given_up: bool,
}

/// The form in which a replica can carry out a compaction, or `None` while it waits for a lost input.
pub(super) fn despite_losses(noted: &Compaction, view: &ShardView, manifest: &Manifest) -> Option<Compaction> {
    let CompactRequest { signal, inputs, .. } = &noted.request;
    let lost = view.lost();
    if noted.loss.is_some() || inputs.iter().all(|file| !lost.contains(&file.as_str())) {
        return Some(noted.clone());
    }
    // The other replicas drop expired inputs without a new block, so there is nothing to heal from.
    let contents = view.contents(*signal);
    if !inputs.iter().all(|file| contents.get(file.as_str()).is_some_and(|block| block.has_expired(&noted.cutoffs))) {
        return None;
    }
    Some(Compaction { loss: Some(view.loss(&manifest.ledger, &noted.request, LossReason::Expired)?), ..noted.clone() })
}

impl ShardHandle {
    /// Whether a block is damaged, and no replica has a sound copy.
    fn is_hopeless(&self, file: &str) -> bool {
        self.observed.lost.load().get(file).is_some_and(|lost| lost.hopeless)
    }

    /// Whether a noted compaction can still end. One that waits for a block without a copy must not hold up the others.
    pub(super) fn is_compacting(&self) -> bool {
        let can_end = |noted: &Compaction| {
            noted.loss.is_some() || !noted.request.inputs.iter().any(|file| self.is_hopeless(file))
        };
        self.observed.pending.load().iter().any(can_end)
    }

    /// The blocks that no new compaction can take: lost ones, and the inputs of noted compactions.
    pub(super) fn unusable_blocks(&self) -> BTreeSet<String> {
        let pending = self.observed.pending.load();
        let taken = pending.iter().flat_map(|noted| &noted.request.inputs);
        self.observed.lost.load().keys().chain(taken).cloned().collect()
    }

    /// Gives up the lost blocks whose data has all expired. Leader only.
    pub(super) async fn expire_lost(&self) -> Result<(), SubmitError> {
        let lost = self.observed.lost.load_full();
        if lost.is_empty() || self.observed.level() < Level::FOURTH {
            return Ok(());
        }
        let view = self.view();
        let pending = self.observed.pending.load_full();
        for signal in Signal::ALL {
            let contents = view.contents(signal);
            let cutoffs = cutoffs_of(&view, signal);
            let expired =
                lost.keys().filter(|file| contents.get(file.as_str()).is_some_and(|block| block.has_expired(&cutoffs)));
            // Another replica may have carried out the merge that this would cancel.
            let is_free = |file: &&String| {
                self.is_hopeless(file) || pending.iter().all(|noted| !noted.request.inputs.contains(file))
            };
            self.propose_loss(signal, expired.filter(is_free).cloned().collect(), LossReason::Expired).await?;
        }
        Ok(())
    }

    /// Describes those of some blocks that are lost here. If confirmed, gives up the ones without a copy. Leader only.
    pub(crate) async fn give_up(&self, files: &[String], is_confirmed: bool) -> Result<Vec<LostBlock>, SubmitError> {
        let manifest = self.observed.manifest.load_full();
        let is_lost = |entry: &BlockEntry| self.observed.lost.load().contains_key(&entry.file);
        let mut entries: Vec<&BlockEntry> =
            manifest.blocks.iter().filter(|entry| files.contains(&entry.file)).collect();
        entries.retain(|entry| entry.cold.is_some() || is_lost(entry));
        for entry in &entries {
            self.complain(Complaint::unreadable(&entry.file, "a replica could not read it")).await;
        }
        wait_until(|| entries.iter().all(|entry| self.is_hopeless(&entry.file))).await;
        entries.retain(|entry| is_lost(entry));
        let view = self.view();
        let mut blocks = Vec::new();
        for signal in Signal::ALL {
            let contents = view.contents(signal);
            let describe = |entry: &&BlockEntry| LostBlock {
                shard: self.shard,
                file: entry.file.clone(),
                signal: signal.as_str().to_owned(),
                facts: entry.facts,
                times_ms: (entry.min_time / unit_of(signal), entry.max_time / unit_of(signal)),
                tenants: contents
                    .get(entry.file.as_str())
                    .into_iter()
                    .flat_map(|block| block.times())
                    .map(|own| own.0.to_owned())
                    .take(TENANTS_MAX)
                    .collect(),
                is_hopeless: self.is_hopeless(&entry.file),
                is_given_up: false,
            };
            let mut own: Vec<LostBlock> = entries.iter().filter(|entry| entry.signal == signal).map(describe).collect();
            if is_confirmed {
                let files = own.iter().filter(|block| block.is_hopeless).map(|block| block.file.clone()).collect();
                let given_up = self.propose_loss(signal, files, LossReason::Requested).await?;
                own.iter_mut().for_each(|block| block.is_given_up = given_up.contains(&block.file));
            }
            blocks.append(&mut own);
        }
        let is_listed = |file: &str| entry_of(&self.observed.manifest.load(), file).is_some();
        wait_until(|| !blocks.iter().any(|block| block.is_given_up && is_listed(&block.file))).await;
        Ok(blocks)
    }

    /// Returns the files that the entry names. There are none if their facts cannot be counted yet.
    async fn propose_loss(
        &self,
        signal: Signal,
        mut inputs: Vec<String>,
        reason: LossReason,
    ) -> Result<Vec<String>, SubmitError> {
        let pending = self.observed.pending.load_full();
        inputs.retain(|file| !pending.iter().any(|noted| noted.loss.is_some() && noted.request.inputs.contains(file)));
        inputs.truncate(CompactRequest::INPUTS_MAX);
        if inputs.is_empty() || self.observed.level() < Level::FOURTH {
            return Ok(Vec::new());
        }
        let request = CompactRequest { signal, window_ms: 0, inputs };
        let cut = self.cut().await.map_err(|error| SubmitError::Unknown { reason: error.to_string() })?;
        let Some(loss) = cut.view.loss(&cut.manifest.ledger, &request, reason) else { return Ok(Vec::new()) };
        self.propose(encode_give_up(&request, &loss), true).await?;
        let items: u64 = loss.facts.values().sum();
        warn!(shard = self.shard, blocks = ?request.inputs, items, ?reason, "gave up lost blocks");
        Ok(request.inputs)
    }
}

/// Returns once a condition holds, or after [`WAIT_MAX`].
async fn wait_until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + WAIT_MAX;
    while !holds() && Instant::now() < deadline {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
