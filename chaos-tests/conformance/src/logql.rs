//! Scripts in the format of Loki's `logqltest`. Start at [`runner::run_all`].
pub mod compare;
pub mod runner;
pub mod script;
