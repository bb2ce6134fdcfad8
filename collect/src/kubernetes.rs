//! Client of the Kubernetes API: copies of objects that a list and a watch keep up to date (ADR 0027).
//!
//! Start at `Watch`, at [`Client`] for single objects, or at [`events`] for events as log lines. Nothing here knows
//! targets or labels of Prometheus.
mod access;
mod api;
mod client;
pub(crate) mod counters;
pub(crate) mod decode;
mod departed;
mod error;
pub mod events;
mod kubeconfig;
pub(crate) mod object;
mod own_server;
pub mod peers;
mod reflector;
mod resource;
mod store;
mod watch;

pub(crate) use self::access::{ACCOUNT, Access, own_namespace};
pub(crate) use self::api::{Api, Freshness};
pub use self::client::{Client, Replaced};
pub use self::decode::Reason;
pub use self::error::Error;
pub use self::kubeconfig::KubeconfigError;
pub use self::own_server::send_as_pod;
pub use self::resource::Kind;
pub(crate) use self::resource::Query;
pub(crate) use self::store::Store;
pub(crate) use self::watch::{Watch, any_change};
