//! The pieces that the decoders of all protocols share, from a body's bytes to parts.
pub(crate) mod body;
pub(crate) mod budget;
pub(crate) mod conflicts;
pub(crate) mod deltas;
pub(crate) mod exemplar;
pub(crate) mod histogram;
mod lz4;
pub(crate) mod parts;
pub(crate) mod series_cache;
pub(crate) mod snappy;
pub(crate) mod time;
pub mod wire;
