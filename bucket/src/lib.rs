//! The client of object stores: S3 and compatible ones, GCS and Azure.
//!
//! Start at [`Client`]. Most calls block, so make them outside of async tasks. Nothing here knows the content of an object, and
//! no secret leaves this crate, except in the requests that a [`Signer`] signs.
//! Reasons: `docs/adr/0045-buckets-have-one-client.md`.
mod bucket;
mod client;
mod config;
mod connect;
mod credentials;
mod download;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod location;
mod refusal;
mod s3;
mod secrets;
mod signer;
#[cfg(test)]
mod tests;
mod throttle;
mod transport;
mod upload;

pub use bucket::{Bucket, Entry};
pub use client::Client;
pub use config::{ConfigError, ObjectStoreConfig};
pub use download::Download;
pub use error::Error;
pub use location::{Location, UrlError};
pub use refusal::Refusal;
pub use secrets::Variables;
pub use signer::{SignError, Signer};
pub use transport::{ANSWER_BYTES_MAX, Count, Operation};
pub use upload::Upload;
