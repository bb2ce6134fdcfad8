//! The cluster that runs the engines: shard actors, router, placement, gossip, and the node-to-node protocol.
//!
//! Start at [`Cluster`], which boots one node and is what `node` holds. Each floor uses only the floors below it:
//!
//! ```text
//! cluster                                                boots the node, serves its peers
//! router scatter spread scrub ledger limits retention settings
//! registers steward balancer generator
//! tasks split salvage                                    services, each with its own state
//! context                                                configuration, identity and handles for all services
//! background                                             long work, one run at a time
//! rpc                                                    messages between nodes, clients of peers
//! shard                                                  a shard's replica on this node
//! placement planner gossip meta healing identity budget
//! disk backup watchdog                                   decisions and records that need no running shard
//! config ages error words clock                          settings, retention, failures, exact words, time
//! ```
mod ages;
mod background;
pub mod backup;
pub(crate) mod balancer;
pub mod budget;
mod clock;
mod clocks;
pub mod cluster;
pub mod config;
mod context;
mod declared;
mod deletions;
pub mod device;
pub mod discovery;
pub mod disk;
pub mod error;
mod former;
#[doc(hidden)]
pub mod fuzz;
pub mod generated_key;
mod generator;
pub mod gossip;
pub mod healing;
pub mod identity;
pub mod ledger;
pub mod level;
pub mod limits;
mod line_deletes;
mod majority;
pub mod meta;
mod owner;
mod pace;
pub mod placement;
pub mod planner;
pub mod recover;
pub mod registers;
pub mod retention;
pub mod router;
pub mod rpc;
pub mod ruler;
mod salvage;
mod sample_parts;
pub mod scatter;
mod scraper;
mod scrub;
mod settings;
pub mod shard;
#[doc(hidden)]
pub mod sim;
mod split;
pub mod spread;
mod status;
pub mod steward;
mod tasks;
pub mod watchdog;
pub mod words;

pub use cluster::{Cluster, blocks};
pub use config::{ClusterConfig, NamedSettings, Retention, RulerClock, RulerConfig};
pub use error::{Error, PeerError, WriteError};
pub use majority::{MajorityLoss, Missing};
pub use trine_raft::OwnCertificate;
pub use words::Refusal;
