//! Proofs that the stored data is whole: the ledger counts facts, and the scrub checks blocks.
pub mod ledger;
pub(crate) mod scrub;
