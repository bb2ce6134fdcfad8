//! The documents and messages that the server and its clients must agree on. Nothing here opens a socket.
//!
//! ```text
//! admin links overview backtest audit    JSON documents of Trine's own routes
//! alerting views explain deletions       those of silences, saved views, Explain and deletions
//! keep usage drop_rules                  those of kept traces, usage and drop rules
//! log_policy                             a tenant's rules for log lines and their queries
//! remote_write remote_read loki_push     protobuf messages of Prometheus and Loki
//! chunk snappy                           Prometheus' chunks; the compression of these messages
//! tenant headers credentials             names of tenants; equal headers; the admin token
//! text                                   tables and byte counts, as the agent and the commands print them
//! ```
pub mod admin;
pub mod alerting;
pub mod audit;
pub mod backtest;
pub mod chunk;
pub mod credentials;
pub mod deletions;
pub mod drop_rules;
pub mod explain;
pub mod headers;
pub mod keep;
pub mod links;
pub mod log_policy;
pub mod loki_push;
pub mod overview;
pub mod remote_read;
pub mod remote_write;
pub mod snappy;
pub mod tenant;
pub mod text;
pub mod usage;
pub mod views;
pub mod whoami;
