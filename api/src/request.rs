//! The steps around every request: connection, headers, tenant, parameters and reply.
pub(crate) mod call;
pub(crate) mod completeness;
pub(crate) mod connection;
pub(crate) mod params;
pub(crate) mod prefixes;
pub mod relay;
pub(crate) mod reply;
pub mod tenant;
pub(crate) mod websocket;
pub(crate) mod writer;
