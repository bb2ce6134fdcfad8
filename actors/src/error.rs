//! Errors of the cluster layer: facts with their ids; `api` words them for each protocol.
pub mod wire_text;

use std::num::ParseIntError;
use std::path::{Path, PathBuf};
use std::str::Utf8Error;
use std::sync::Arc;
use std::time::Duration;

pub use trine_store::error_chain as chain;

use self::wire_text::{Reason, Refusal};

/// Boot and background errors.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{what} {path}")]
    Io { what: &'static str, path: String, source: std::io::Error },
    #[error("identity file {path} is damaged: {reason}")]
    Identity { path: String, reason: IdentityError },
    #[error("identity file {path} is of another release")]
    IdentityVersion { path: String, source: IdentityError },
    #[error("data directory {path} belongs to node {found:?}, but this node is named {expected:?}")]
    NodeName { path: String, found: String, expected: String },
    #[error("listen on {address}")]
    Listen { address: String, source: std::io::Error },
    #[error("open the write-ahead log in {path}")]
    Wal { path: String, source: std::io::Error },
    #[error("shard {shard}")]
    ShardFiles { shard: u32, source: Box<trine_store::shard::FileError> },
    #[error("raft group {group}")]
    Raft { group: u64, source: Box<trine_raft::Error> },
    #[error(transparent)]
    Recover(#[from] RecoverError),
    #[error("the advertised host {host:?} does not resolve; check DNS and /etc/hosts, or set --advertise")]
    Advertise { host: String },
    #[error("gossip")]
    Gossip(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Gossip has not told this node of itself yet.
    #[error("gossip: this node does not see itself yet")]
    Unseen,
    /// Credentials for connections between nodes.
    #[error("TLS between nodes")]
    Credentials(#[from] trine_raft::CredentialsError),
    #[error("{what} was started twice")]
    StartedTwice { what: &'static str },
    #[error("a thread that worked on {what} panicked")]
    Panicked { what: &'static str },
    #[error("{member} did not take this node in")]
    NotTakenIn { member: String, source: PeerError },
    /// The cluster has removed or replaced this node.
    #[error("cannot join a cluster")]
    Gone(#[source] Refusal),
    #[error("cannot join a cluster: no member is reachable")]
    NoMember,
    #[error(
        "no other node leads the metadata; start the other nodes. If most of them are damaged or lost, stop all nodes and run \
         `trine admin recover-metadata --data-dir DIR` on one (docs/operations/recovery.md)"
    )]
    NoLivingCluster,
    #[error("no other node leads a whole copy of shard {shard}; start the nodes that have it")]
    NoBetterCopy { shard: u32 },
    #[error("the cluster still sees node {name}, whose data this is")]
    FormerSelfRuns { name: String },
    #[error("the node is stopping and belongs to no cluster yet")]
    Stopping,
    #[error(
        "{what} in {path} is damaged ({reason}), and no other node could have a copy. The shards are untouched: run `trine admin \
         recover-metadata --data-dir {path}` (docs/operations/recovery.md)"
    )]
    OnlyCopy { what: &'static str, path: String, reason: String },
    /// Nothing can be written to the data directory, so nothing in it is judged.
    #[error(
        "cannot write to {path}: {source}. Nothing in it was changed or given up: make room (or mend what the error names) and start \
         this node again"
    )]
    NotWritable { path: String, source: std::io::Error },
    /// A later release has written a file of a shard. Its replica is sound.
    #[error("a later release wrote files of shard {shard}; start that release again")]
    LaterRelease { shard: u32, source: Box<trine_store::shard::FileError> },
    /// A shard's replica whose files or log are damaged or lost: it must be replaced.
    #[error("replica of shard {shard} is damaged ({reason}): {detail}")]
    Damaged { shard: u32, reason: Reason, detail: String },
}

/// Reason why one copy of the metadata cannot become the only one.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    Export(std::io::Error),
    #[error("the node's own copy cannot be read")]
    Log(#[source] trine_raft::Error),
    /// The node would go on with the metadata that this command replaces.
    #[error("a node uses {path}; stop it first, and every other node that is left of this cluster")]
    Running { path: String },
    #[error("the copy is of cluster {copy:?}, the node of {node:?}")]
    OtherCluster { copy: String, node: String },
    #[error("the copy does not know this node, {node}")]
    UnknownNode { node: u64 },
    #[error("this is cluster {cluster}, not {confirmed}; nothing was done")]
    NotConfirmed { cluster: String, confirmed: String },
    #[error("{path} belongs to no cluster")]
    NoCluster { path: String },
    #[error("{path} has no sound copy of the metadata; try another node, or give an exported file with --from")]
    NoCopy { path: String },
    #[error("the copy is older than shard {shard}; give a newer export with --from, or try a node that has this shard")]
    UnknownShard { shard: u32 },
    #[error("replica ids are used up")]
    NoIds,
    #[error("the new store of the metadata could not be made")]
    Store(#[source] trine_raft::Error),
}

/// Reason why an identity file does not decode.
#[derive(Clone, Debug, thiserror::Error)]
pub enum IdentityError {
    #[error(transparent)]
    NotText(Utf8Error),
    #[error("too short")]
    TooShort,
    #[error("checksum mismatch")]
    Checksum,
    #[error("version {found:?} is not known; this release reads versions 2 and 3")]
    Version { found: String },
    #[error("no {field}")]
    Missing { field: &'static str },
    #[error(transparent)]
    Number(ParseIntError),
}

/// Failure of a call to another node. The texts follow the node's name.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PeerError {
    #[error("its address is not known")]
    NoAddress { node: u64 },
    #[error("its address {address:?} cannot be used")]
    BadAddress { address: String, source: Arc<tonic::transport::Error> },
    /// No process listens at the address, or none that speaks the protocol.
    #[error("does not answer")]
    Silent,
    /// The call took longer than it may.
    #[error("did not answer in time")]
    Late,
    #[error("answered {answered} of {asked} parts")]
    PartsMissing { answered: usize, asked: usize },
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Names the operation and the path of an I/O error.
pub(crate) fn io_error(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path: PathBuf = path.to_owned();
    move |source| Error::Io { what, path: path.display().to_string(), source }
}

/// Why a write was not acknowledged. Everything but `Invalid` may have been applied in part; repeating it completes it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// Over a memory bound; nothing was kept of the refused parts.
    #[error("{what} is over its memory bound")]
    Busy { what: String, retry_after: Duration },
    /// The disk of the shard's leader is full; nothing was kept of the refused parts.
    #[error("{reason}")]
    DiskFull { reason: String, retry_after: Duration },
    /// No leader could be reached within the deadline.
    #[error("shard {shard} has no reachable leader: {reason}")]
    Unavailable { shard: u32, reason: String, retry_after: Duration },
    /// The part cannot be kept by any shard.
    #[error("invalid part: {reason}")]
    Invalid { reason: String },
}
