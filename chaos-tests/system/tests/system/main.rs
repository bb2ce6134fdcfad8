//! Tests of the `trine` binary as its users run it, beside real peers. Each module is one topic.
//!
//! The tests install nothing. `.ci/setup system` installs the programs and the Python environments that they need.
#![allow(clippy::unwrap_used, reason = "a test may panic")]
mod agent_peers;
mod backup;
mod buckets;
mod cli;
mod depth;
mod differential;
mod differential_logs;
mod differential_traces;
mod disk;
mod edges;
mod explain;
mod fairness;
mod harness;
mod host_names;
mod last_copy;
mod logqltest;
mod moving;
mod one_answer;
mod operations;
mod peers;
mod promqltest;
mod releases;
mod rules;
mod switching;
mod tools;
