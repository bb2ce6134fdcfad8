//! The machine of a node: its clock, memory, disk, identity, release and list of damage. Nothing here runs a shard.
pub mod budget;
pub(crate) mod clock;
mod clock_guard;
pub(crate) mod clock_skew;
pub mod device;
pub mod disk;
pub mod healing;
pub mod identity;
pub mod level;
pub(crate) mod note;
pub(crate) mod owner;
pub(crate) mod pace;
pub mod slowness;
pub mod valve;
#[cfg(debug_assertions)]
pub mod virtual_host;
pub mod watchdog;
pub(crate) mod write_reserves;
