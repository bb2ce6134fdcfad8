//! The documents and messages that the server and its clients must agree on. Nothing here opens a socket.
pub mod admin;
pub mod audit;
pub mod backtest;
pub mod chunk;
pub mod credentials;
pub mod headers;
pub mod links;
pub mod loki_push;
pub mod overview;
pub mod remote_read;
pub mod remote_write;
pub mod snappy;
pub mod tenant;
pub mod text;
