//! Real object stores: the client's contract, backups and the tier through faults. `TRINE_STORE` chooses the store.
mod backups;
mod client;
mod clocks;
mod drop_rules;
mod erasure;
mod keeping;
mod owners;
pub(crate) mod proxy;
mod signing;
pub(crate) mod store;
mod tier;
mod versions;
