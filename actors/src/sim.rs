//! The pure decisions of this crate that the simulation in `chaos-tests` drives, besides [`crate::placement`] and
//! [`crate::meta`]. No part of the crate's interface.
pub use crate::balancer::{Decision, decide, farewell};
pub use crate::cluster::founding::{Move, Sight, next_move};
pub use crate::discovery::Seed;
pub use crate::reconciler::disk::{Condition, Loss, Traces, judge};
