//! HTTP and gRPC surfaces: Prometheus, Loki, Tempo, OTLP, and Trine's own admin REST.
//!
//! Start at [`server`] for the routers, [`backend`] for what the surfaces need of the cluster, [`call`] for what happens
//! around every request. One file an operation; decoders are pure functions from bytes to parts. Only this crate knows
//! HTTP, JSON and OTLP, and only [`error`] maps an error to a status. The folders of the protocols never use each other:
//! what two of them need lies beside them.
pub mod access;
mod admin;
pub mod backend;
mod body;
mod budget;
mod call;
mod completeness;
pub mod config;
mod conflicts;
mod connection;
pub mod credentials;
mod deltas;
pub mod dotted;
pub mod error;
mod exemplar;
mod expired;
mod failures;
#[doc(hidden)]
pub mod fuzz;
mod growths;
mod grpc;
pub mod headers;
mod histogram;
mod home;
mod json;
mod json_body;
mod last_refusals;
mod latest;
mod limits;
mod links;
mod log_entries;
pub mod loki;
pub mod metrics;
mod notifications;
mod number;
pub mod otlp;
mod params;
mod parts;
mod prefixes;
pub mod prom;
pub mod receivers;
mod refusals;
pub mod relay;
mod reply;
mod ruler;
mod series_cache;
pub mod server;
mod shown_rules;
mod slow;
mod snappy;
mod state;
mod stopping;
pub mod syslog;
mod tails;
pub mod tempo;
pub mod tenant;
mod tenant_config;
mod time;
mod ui;
mod units;
mod utf8;
mod websocket;
pub mod wire;
mod write_limits;
mod writer;

pub use backend::{Backend, Ingest, ShardPart};
pub use config::{ApiConfig, HaConfig, OtlpConfig, TranslationStrategy};
pub use error::{ApiError, Family};
pub use metrics::MetricsSource;
pub use state::{Api, Clock};
