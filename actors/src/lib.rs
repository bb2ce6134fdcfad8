//! The cluster that runs the engines: shard actors, router, placement, gossip, and the node-to-node protocol.
//!
//! Start at [`Cluster`], which boots one node and is what `node` holds. Each floor uses only the floors below it:
//!
//! ```text
//! cluster                                                boots the node, serves its peers
//! router scatter spread scrub ledger limits retention settings
//! registers reconciler balancer generator
//! tasks split salvage                                    services, each with its own state
//! context                                                configuration, identity and handles for all services
//! background                                             long work, one run at a time
//! rpc                                                    messages between nodes, clients of peers
//! shard                                                  a shard's replica on this node
//! placement planner gossip meta healing identity budget
//! disk backup watchdog                                   decisions and records that need no running shard
//! config ages error words clock                          settings, retention, failures, exact words, time
//! ```
pub mod backup;
mod backup_jobs;
pub(crate) mod balancer;
pub mod cluster;
pub mod config;
pub mod context;
pub mod discovery;
pub mod error;
#[doc(hidden)]
pub mod fuzz;
pub mod gossip;
pub mod host;
pub mod ingest;
pub mod integrity;
pub mod meta;
pub mod placement;
pub mod reconciler;
pub mod retention;
pub mod rpc;
pub mod ruler;
pub mod scatter;
mod scraper;
mod settings;
pub mod shard;
#[doc(hidden)]
pub mod sim;

pub use balancer::majority::{MajorityLoss, Missing};
pub use cluster::{Cluster, blocks};
pub use config::{ClusterConfig, NamedSettings, Retention, RulerClock, RulerConfig};
pub use error::wire_text::Refusal;
pub use error::{Error, PeerError, WriteError};
pub use trine_raft::OwnCertificate;
