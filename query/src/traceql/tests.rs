//! Tests that need more than one module.
mod corpus;
mod deleted;
mod evaluate;
mod generate;
mod large;
mod metrics;
mod odd;
mod roundtrip;
mod rows;
mod shop;
mod slices;
mod stages;
pub(crate) mod support;
