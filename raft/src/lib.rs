//! Raft groups: their log stores, the network between nodes, snapshots and read points.
//!
//! Start at [`Multi`]: all groups of a node, on a runtime of their own. A group replicates a [`Machine`]; its log is on a
//! [`LogDevice`] or in a sled directory. This crate knows nothing of what is replicated, of files other than sled's, or of
//! who runs the gRPC server it offers.
//!
//! ```text
//! multi group machine                    all groups of a node; one group; the trait that it replicates
//! log_store sled_store device replay     logs, and their replay at a start
//! network trunk server peers link        messages between nodes, and their encryption and compression
//! commit_pace                            fewer applies on followers
//! pulse sleep wake absence               one heartbeat for all idle groups; their leases; their first proposal; dead nodes
//! confirm attest votes frontier memo     read points
//! hand_over succession                   changes of leaders before a stop and after a crash
//! ballots                                elections that need a slow disk
//! bugs sim virtual_time fuzz             hooks for tests
//! ```

mod absence;
mod attest;
mod ballots;
#[cfg(debug_assertions)]
mod bugs;
mod commit_pace;
mod config;
mod confirm;
mod connections;
mod device;
mod error;
mod frontier;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod hand_over;
mod ids;
mod kept;
mod link;
mod log_reader;
mod log_store;
mod machine;
mod memo;
mod multi;
mod network;
mod outside;
mod peers;
mod progress;
mod pulse;
mod record;
mod registry;
mod replay;
mod server;
#[doc(hidden)]
pub mod sim;
mod sled_store;
mod sleep;
mod state_machine;
mod status;
mod succession;
mod trunk;
mod type_config;
#[cfg(debug_assertions)]
pub mod virtual_time;
mod votes;
mod wake;
mod wire;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

#[cfg(debug_assertions)]
pub use bugs::Bugs;
pub use config::{Admit, MultiConfig};
pub use confirm::Readers;
pub use device::{Bounds, Done, LogDevice, Mark};
pub use error::{Error, NoReadPoint, NotLeader, ProposeError};
pub use group::{Group, LEARNER_BEHIND_MAX, Proposed, UNHEARD_MAX};
pub use ids::{GroupId, NodeId, Position, ReplicaId};
pub use link::{
    Credentials, CredentialsError, Layer, Link, OwnCertificate, PeerPath, PeerZone, Resolve, Traffic, Wire,
};
pub use log_reader::READ_BYTES_MAX;
pub use machine::{Committed, Machine, Payload, Recovered, SnapshotManifest};
pub use multi::{Multi, Storage};
pub use outside::{first_voters, newest_members, read_log};
pub use peers::{Address, PeerBook};
pub use server::{MESSAGE_BYTES_MAX, RaftServer};
pub use sled_store::{StoredLog, check_store, create_store, read_stored_log, sole_voter};
pub use status::{GroupStatus, Stopped};
pub use votes::{Claim, VoteCount, VoteReport};
