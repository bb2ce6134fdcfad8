//! A backup directory: its files, its catalogue, and the checks of both. Bytes: `docs/formats/backup.md`.
//!
//! A backup is one manifest for each shard, all at one cut, with the metadata of that time. Blocks are stored once, under
//! their digests, so a later backup copies only blocks that are new. Behind each backup the directory also gets the
//! shards' logs, which lets a restore go to any time up to which they are whole.
//!
//! Everything here blocks, and knows no cluster. A directory lies on a file system or in a bucket. The services are in
//! `backup_jobs`.

mod catalogue;
mod copy;
mod dates;
mod deletions;
mod directory;
mod disk;
mod error;
mod expire;
mod files;
mod forks;
pub(crate) mod fuzz;
mod later_requests;
mod later_tenants;
mod marker;
mod node_tails;
mod objects;
mod overview;
mod pins;
mod point;
mod probe;
mod successors;
mod tail;
#[cfg(test)]
mod tests;
mod timeline;
mod verified;
mod verify;

pub use catalogue::{BackupSummary, Catalogue, Listing};
pub(crate) use catalogue::{Mark, id_of, time_text};
pub(crate) use copy::Stored;
pub(crate) use dates::SLACK_MS;
pub(crate) use deletions::{BACKFILL_ID, draw_deletion_id};
pub use deletions::{LaterDeletion, LaterDeletions};
pub(crate) use directory::Directory;
pub use error::BackupError;
pub(crate) use node_tails::NodeTails;
pub use overview::Overview;
pub(crate) use pins::{Noted, Notes};
pub use point::RestoreWish;
pub(crate) use point::{CheckedPoint, Point};
pub(crate) use tail::{Tail, TailSplit};
pub use verified::BackupHealth;
pub(crate) use verify::{Meter, Verification};
