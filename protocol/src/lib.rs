//! The documents and messages that the server and its clients must agree on. Nothing here opens a socket.
pub mod admin;
pub mod audit;
pub mod backtest;
pub mod credentials;
pub mod headers;
pub mod links;
pub mod overview;
pub mod tenant;
pub mod text;
