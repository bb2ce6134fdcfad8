//! One shard's state over the three engines: what an entry does to it, what readers see, and its files.
mod archive;
mod blocks;
mod check;
mod child;
mod compaction;
mod config;
mod damage;
mod dedup;
mod files;
mod ledger;
mod losses;
mod manifest;
mod offer;
mod plan;
mod proposer_table;
mod replay;
mod reread;
mod retention;
mod seal;
mod state;
#[cfg(test)]
mod tests;
mod view;

pub use archive::ArchivedLog;
pub use blocks::{BlockOpener, ObjectSource, OpenBlocks, entry_of};
pub use check::{FileCheck, recount_block, recount_file, verify_block};
pub use child::{CHILDREN_DIR, Child, child_dir, link_blocks, remove_dir};
pub use compaction::{CompactJob, Compacted, Compaction, MERGES_DIR, Swapped, adopt, descendants, forget_merges};
pub use config::ShardConfig;
pub use damage::{BlockDamage, OnDamage};
pub use dedup::DedupWindow;
pub use files::{BLOCKS_DIR, FileError, MANIFEST_FILE, read_manifest, remove_strays, write_manifest};
pub use ledger::{Books, Ledger};
pub use manifest::{LogPosition, Manifest, ManifestLimits};
pub use offer::Offer;
pub use plan::{CompactionPolicy, Expiry, expiry, plan, unsettled};
pub use proposer_table::ProposerTable;
pub use replay::{Replay, ReplayError};
pub use retention::cutoff_of_bytes;
pub use seal::{Accepted, SealJob, Sealed};
pub use state::{Applied, ShardState};
pub use view::ShardView;

pub use crate::facts::{CompactRequest, CompactedFacts, Conflict, Expired, OverLimit, PartOutcome, SealedFacts, Seen};
pub use crate::objects::BlockEntry;
