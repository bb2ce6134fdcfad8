//! Tables, counts and escaped text, which the node, the agent and the commands read and write alike.
pub mod columns;
pub mod plural;
pub mod size;
pub mod terminal;
