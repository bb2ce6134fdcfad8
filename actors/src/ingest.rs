//! A write on its way to its shards: routing, limits of tenants, hot streams, and samples that a node makes itself.
pub(crate) mod generator;
pub(crate) mod late;
pub mod limits;
pub mod router;
pub(crate) mod sample_parts;
pub mod spread;
