//! The state that a shard's actor publishes.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use tokio::sync::Notify;
use trine_store::generator;
use trine_store::objects::Objects;
use trine_store::shard::{BlockDamage, Compaction, Manifest, ShardState, ShardView};

use crate::host::level::Level;
use crate::shard::fetch::Copying;
use crate::shard::load::Load;
use crate::shard::mark::{Marks, Unarchived};
use crate::shard::merger::LastFetch;

/// State of a replica that can be read without asking its actor.
#[derive(Debug)]
pub struct Observed {
    pub view: ArcSwap<ShardView>,
    /// Manifest on disk.
    pub manifest: ArcSwap<Manifest>,
    pub head_bytes: AtomicU64,
    pub head_facts: AtomicU64,
    /// The shard's part of the memory for series; 0 until it is known.
    pub series_bytes_max: AtomicU64,
    /// Memory of the active series, renewed each minute. 0 unless this replica leads and has listed them.
    pub active_series_bytes: AtomicU64,
    /// Raft term of the last applied entry.
    pub applied_term: AtomicU64,
    /// Number of the shard's feature level.
    pub level: AtomicU32,
    /// Blocks that are in quarantine, by file.
    pub lost: ArcSwap<BTreeMap<String, Lost>>,
    /// Compactions that are not carried out yet, in log order.
    pub pending: ArcSwap<Vec<Compaction>>,
    /// Log index of the last compaction that was applied since the start.
    pub(in crate::shard) compaction: AtomicU64,
    /// A seal is on disk, `pending` has changed, or the view has a new compaction's entry.
    pub(in crate::shard) carried_out: Notify,
    /// Files that the manifest has dropped and that are still there.
    pub retired: ArcSwap<BTreeSet<String>>,
    /// Time at which another node last read a file.
    pub fetched: LastFetch,
    /// Counts damage that readers have met: one that fails can see whether that was why.
    pub damage_met: Arc<AtomicU64>,
    /// A seal waits for room on the disk.
    pub no_room: AtomicBool,
    /// Bytes of entries that were applied.
    pub load: Load,
    /// Progress of the copy that the replica needs before it can take part.
    pub copying: Copying,
    /// Summary of the metrics from traces.
    pub generator: ArcSwap<generator::Status>,
    /// Time of the last applied entry, Unix ms; 0 if it is not known.
    pub time_ms: AtomicU64,
    /// Objects at the last applied entry.
    pub objects: ArcSwap<Objects>,
    /// Paths of objects that the leader is to verify. This replica evicts no block to them.
    pub suspects: ArcSwap<BTreeSet<String>>,
    /// Blocks that this leader's next compactions need on its disk.
    pub wanted: ArcSwap<BTreeSet<String>>,
    pub marks: Marks,
    /// One for each target of the archive, so that a failing directory costs the other no entry.
    pub unarchived: [Unarchived; 2],
}

impl Observed {
    pub(in crate::shard) fn new(
        state: &mut ShardState,
        manifest: Manifest,
        damaged: Vec<BlockDamage>,
        damage_met: Arc<AtomicU64>,
    ) -> Self {
        let applied_term = AtomicU64::new(manifest.position.term);
        let lost = |damage: BlockDamage| (damage.file.clone(), Lost { damage, hopeless: false });
        Self {
            view: ArcSwap::from_pointee(state.view()),
            manifest: ArcSwap::from_pointee(manifest),
            head_bytes: AtomicU64::new(0),
            head_facts: AtomicU64::new(0),
            series_bytes_max: AtomicU64::new(0),
            active_series_bytes: AtomicU64::new(0),
            applied_term,
            level: AtomicU32::new(state.level().number()),
            lost: ArcSwap::from_pointee(damaged.into_iter().map(lost).collect()),
            pending: ArcSwap::default(),
            compaction: AtomicU64::new(0),
            carried_out: Notify::new(),
            retired: ArcSwap::default(),
            fetched: LastFetch::default(),
            damage_met,
            no_room: AtomicBool::new(false),
            load: Load::default(),
            copying: Copying::default(),
            generator: ArcSwap::default(),
            time_ms: AtomicU64::new(state.time_ms()),
            objects: ArcSwap::new(state.objects().clone()),
            suspects: ArcSwap::default(),
            wanted: ArcSwap::default(),
            marks: Marks::default(),
            unarchived: Default::default(),
        }
    }

    /// Adds an object to the suspects, or removes it.
    pub(crate) fn set_suspect(&self, path: &str, is_suspect: bool) {
        self.suspects.rcu(|before| {
            let others = before.iter().filter(|other| *other != path).cloned();
            BTreeSet::from_iter(others.chain(is_suspect.then(|| path.to_owned())))
        });
    }

    /// Feature level of the shard at the last applied entry.
    pub fn level(&self) -> Level {
        Level::new(self.level.load(Ordering::Relaxed)).unwrap_or_default()
    }

    /// Log index of the last compaction that was applied since the start; 0: none.
    pub fn compaction(&self) -> u64 {
        self.compaction.load(Ordering::Relaxed)
    }
}

/// A block in quarantine.
#[derive(Clone, Debug)]
pub struct Lost {
    pub damage: BlockDamage,
    /// No replica that answered has it: it will not come back soon.
    pub hopeless: bool,
}
