//! Collects metrics as Prometheus does, for a node and for the agent.
//!
//! Start at [`scrape`]. Nothing here knows a cluster or stores a sample: the caller implements [`scrape::ScrapeEnv`].
//!
//! ```text
//! scrape exposition remote_write schedule scrapes; parse their pages; encode their samples
//! live operator manifests        the configuration in force; the operator's objects; Helm values
//! discovery relabel              find targets; change labels
//! kubernetes http certificate    clients
//! net                            the resolver and the listeners of the whole binary
//! config section secret names    prometheus.yml and its values
//! panics                         restarts child tasks
//! ```
#[macro_use]
pub mod section;

pub mod certificate;
pub mod config;
pub mod discovery;
pub mod exposition;
pub mod http;
pub mod kubernetes;
pub mod live;
pub mod manifests;
pub mod names;
pub mod net;
mod operator;
pub mod panics;
pub mod relabel;
pub mod remote_write;
pub mod scrape;
mod secret;
