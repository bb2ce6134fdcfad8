//! The node-to-node protocol: messages, and clients of peers. `cluster::service` answers them.
mod client;
pub(crate) mod outcome;
mod records;
mod refusal;

/// Generated from `proto/node.proto`.
#[expect(unused_qualifications, reason = "generated code")]
pub mod proto {
    tonic::include_proto!("trine.node.v1");
}

pub use client::Peers;
pub(crate) use client::{MESSAGE_BYTES_MAX, answer, listed};
