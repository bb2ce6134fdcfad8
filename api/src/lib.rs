//! HTTP and gRPC surfaces: Prometheus, Loki, Tempo, OTLP, and Trine's own admin REST.
//!
//! Start at [`server`] for the routers, and at [`backend`] for what they need of the cluster. Decoders are pure
//! functions from bytes to parts. [`error`] maps errors to statuses.
//!
//! ```text
//! syslog                                   a protocol with listeners of its own
//! server access                            listeners; the rights of routes
//! identity credentials                     issuers and their JWTs; tokens, grants and logins
//! mcp                                      tools for assistants, over the queries of the protocols
//! savings deletions                        kept traces, usage and drop rules; requests to delete
//! prom loki tempo otlp receivers           one protocol each
//! admin ruler ui                           the admin REST; stored rules; the web UI
//! explain                                  differences from the time before
//! ingest request                           checks of writes; the steps around every request
//! state config metrics                     the values that all requests share
//! decode text                              pieces of decoders and of replies
//! error backend                            statuses; the traits of a cluster
//! fake fuzz                                a cluster in memory, and decoders, for tests
//! ```
pub mod access;
pub mod admin;
pub mod backend;
pub mod config;
pub mod credentials;
pub mod decode;
mod deletions;
pub mod error;
mod explain;
#[cfg(debug_assertions)]
#[doc(hidden)]
pub mod fake;
#[doc(hidden)]
pub mod fuzz;
mod haste;
pub mod identity;
mod ingest;
pub mod loki;
mod mcp;
pub mod metrics;
pub mod otlp;
pub mod prom;
pub mod receivers;
pub mod request;
mod ruler;
pub mod savings;
pub mod server;
mod state;
pub mod syslog;
pub mod tempo;
pub mod text;
mod ui;

pub use backend::{Backend, Ingest, ShardPart};
pub use config::{ApiConfig, HaConfig, OtlpConfig, TranslationStrategy};
pub use error::{ApiError, Family};
pub use ingest::own_lines::{OwnLine, store_own_lines};
pub use metrics::MetricsSource;
pub use state::{Api, Clock};
