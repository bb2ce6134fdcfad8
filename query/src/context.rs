//! The tenant, restrictions, deadline, memory and slots of one query.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use trine_store::index::Restriction;
use trine_store::model::tenant::owner_of;

use crate::memory::Account;
use crate::slots::Slots;

/// The surroundings of one query on the asking node.
#[derive(Clone, Debug)]
pub struct QueryContext {
    pub tenant: Arc<str>,
    pub restrictions: Restrictions,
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
    pub fn new(tenant: Arc<str>, restrictions: Restrictions, deadline: Instant, memory: Account) -> Self {
        let slots = Slots::default();
        Self { tenant, restrictions, deadline, strict: false, no_cache: false, count_steps: false, memory, slots }
    }

    /// The restriction of the fragments that go to the shards with this context.
    pub fn restriction(&self) -> Option<&Arc<Restriction>> {
        self.restrictions.of(&self.tenant)
    }
}

/// The restriction of a reader in each tenant that has one. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restrictions(Option<Arc<BTreeMap<String, Arc<Restriction>>>>);

impl Restrictions {
    /// For readers who see all data, such as rules and jobs.
    pub const NONE: Self = Self(None);

    /// A companion has the restriction of its owner.
    pub fn of(&self, tenant: &str) -> Option<&Arc<Restriction>> {
        self.0.as_ref()?.get(owner_of(tenant))
    }

    pub fn is_none(&self) -> bool {
        self.0.is_none()
    }
}

impl<'a> FromIterator<(&'a str, Restriction)> for Restrictions {
    fn from_iter<I: IntoIterator<Item = (&'a str, Restriction)>>(pairs: I) -> Self {
        let all = BTreeMap::from_iter(pairs.into_iter().map(|(tenant, own)| (tenant.to_owned(), Arc::new(own))));
        Self((!all.is_empty()).then(|| Arc::new(all)))
    }
}
