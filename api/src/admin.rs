//! Trine's own admin REST and the operational endpoints every protocol shares.
mod access;
mod backups;
mod blocks;
mod cardinality;
mod cluster;
mod demotion;
mod health;
mod known;
mod ledger;
mod node_state;
mod openapi;
mod operations;
mod recovery;
mod rules;
mod scrub;
mod settings;
mod spread;
mod upgrade;

pub(crate) use cluster::routes;
pub(crate) use health::routes as health_routes;
