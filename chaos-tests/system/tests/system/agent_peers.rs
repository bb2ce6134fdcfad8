//! The agent's sources beside the programs that they read or replace. The sources run in this process.
mod journal;
mod lane;
mod node_exporter;
mod syslog;
