//! HTTP and gRPC surfaces: Prometheus, Loki, Tempo, OTLP, and Trine's own admin REST.
//!
//! Start at [`server`] for the routers, [`backend`] for what the surfaces need of the cluster, [`call`] for what happens
//! around every request. One file an operation; decoders are pure functions from bytes to parts. Only this crate knows
//! HTTP, JSON and OTLP, and only [`error`] maps an error to a status. The folders of the protocols never use each other:
//! what two of them need lies beside them.
pub mod access;
pub mod admin;
pub mod backend;
pub mod config;
pub mod credentials;
pub mod decode;
pub mod error;
#[cfg(debug_assertions)]
#[doc(hidden)]
pub mod fake;
#[doc(hidden)]
pub mod fuzz;
mod ingest;
pub mod loki;
pub mod metrics;
pub mod otlp;
pub mod prom;
pub mod receivers;
pub mod request;
mod ruler;
pub mod server;
mod state;
pub mod syslog;
pub mod tempo;
pub mod text;
mod ui;

pub use backend::{Backend, Ingest, ShardPart};
pub use config::{ApiConfig, HaConfig, OtlpConfig, TranslationStrategy};
pub use error::{ApiError, Family};
pub use metrics::MetricsSource;
pub use state::{Api, Clock};
