//! The tenant, deadline, memory and slots of one query.
use std::sync::Arc;
use std::time::Instant;

use crate::memory::Account;
use crate::slots::Slots;

/// The surroundings of one query on the asking node.
#[derive(Clone, Debug)]
pub struct QueryContext {
    pub tenant: Arc<str>,
    pub deadline: Instant,
    /// Fail instead of answering in part when a shard does not answer.
    pub strict: bool,
    /// Evaluate all anew, whatever is kept from before.
    pub no_cache: bool,
    /// Count the samples of each step, for the statistics of a query.
    pub count_steps: bool,
    /// Its memory on this node: frames on their way, the results of the engine, and fragments that run here.
    pub memory: Account,
    /// The slots of this node, in which its evaluation takes turns.
    pub slots: Slots,
}

impl QueryContext {
    /// A query that may get a partial answer, uses caches, counts no steps and shares no slots.
    pub fn new(tenant: Arc<str>, deadline: Instant, memory: Account) -> Self {
        Self { tenant, deadline, strict: false, no_cache: false, count_steps: false, memory, slots: Slots::default() }
    }
}
