//! The documents and messages that the server and its clients must agree on. Nothing here opens a socket.
pub mod admin;
pub mod links;
pub mod overview;
