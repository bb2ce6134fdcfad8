//! Tables and byte counts, which the node, the agent and the commands read and write alike.
pub mod columns;
pub mod size;
