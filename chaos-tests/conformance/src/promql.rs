//! Scripts in the format of Prometheus' `promqltest`. Start at [`runner::run_all`].
pub mod compare;
pub mod load;
pub mod pinned;
pub mod runner;
pub mod script;
