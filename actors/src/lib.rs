//! The cluster that runs the engines: shard actors, router, placement, gossip, and the node-to-node protocol.
//!
//! Start at [`Cluster`], which boots one node and is what `node` holds. Nothing here serves clients. No floor uses a
//! floor above it:
//!
//! ```text
//! cluster                                  boots the node, serves its peers
//! tier forward                             move old blocks into a bucket; send samples to other systems
//! ruler scraper keep backup_jobs           run rules, scrapes, keep rules and backups
//! deletion kubernetes_events               removes series, lines and traces on request; stores events as log lines
//! reconciler                               follows the metadata
//! ingest scatter                           carry writes and queries
//! balancer retention integrity settings    move replicas; remove and check data; apply live settings
//! jobs                                     starts, retries and restarts background work
//! discovery context                        finds peers; handles for all services
//! rpc                                      messages between nodes, clients of peers
//! shard                                    a shard's replica on this node
//! placement gossip backup meta             decisions and records that need no running shard
//! host config error                        clock, memory, disk and identity; settings; failures
//! ```
pub mod backup;
mod backup_jobs;
pub(crate) mod balancer;
pub mod cluster;
pub mod config;
pub mod context;
mod deletion;
pub mod discovery;
pub mod error;
mod forward;
#[doc(hidden)]
pub mod fuzz;
pub mod gossip;
pub mod host;
pub mod ingest;
pub mod integrity;
mod jobs;
mod keep;
mod kubernetes_events;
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
pub mod tier;

pub use balancer::majority::{MajorityLoss, Missing};
pub use cluster::{Cluster, blocks};
pub use config::{ClusterConfig, EventsConfig, NamedSettings, Retention, RulerClock, RulerConfig};
pub use context::UsageNotes;
pub use error::wire_text::Refusal;
pub use error::{Error, PeerError, WriteError};
#[cfg(debug_assertions)]
pub use host::virtual_host::VirtualHost;
pub use kubernetes_events::{EventSink, EventsRefused};
pub use trine_raft::OwnCertificate;
