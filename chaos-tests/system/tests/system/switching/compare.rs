//! `trine compare` beside Debian's Prometheus, and beside a real Loki and Tempo or their recorded answers.
mod dashboards;
mod data;
mod failures;
mod hidden;
mod node_exporter;
mod planted;
pub(super) mod stack;
