//! Client of the Kubernetes API: copies of objects that a list and a watch keep up to date (ADR 0027).
//!
//! Start at [`Watch`]. Nothing here writes to a cluster, and nothing here knows targets or labels of Prometheus.
mod access;
mod api;
pub(crate) mod counters;
pub(crate) mod decode;
mod departed;
mod kubeconfig;
#[cfg(test)]
pub(crate) mod mock;
pub(crate) mod object;
mod reflector;
mod resource;
mod store;
mod watch;

pub(crate) use self::access::{ACCOUNT, Access, own_namespace};
pub(crate) use self::api::{Api, Error};
pub(crate) use self::resource::{Kind, Query};
pub(crate) use self::store::Store;
pub(crate) use self::watch::{Watch, any_change};
