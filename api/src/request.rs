//! The steps around every request: connection, headers, tenant, parameters and reply.
pub(crate) mod answer;
mod blocked;
pub(crate) mod call;
pub(crate) mod completeness;
pub(crate) mod connection;
pub(crate) mod decode_turns;
pub(crate) mod dropped;
pub(crate) mod inner_queries;
pub(crate) mod kept;
pub(crate) mod params;
pub(crate) mod prefixes;
pub(crate) mod query_limits;
pub(crate) mod reader;
pub mod relay;
pub(crate) mod reply;
pub mod tenant;
pub(crate) mod websocket;
pub(crate) mod writer;
