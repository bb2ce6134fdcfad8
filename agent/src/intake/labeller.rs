//! The labels of one message: those of its source, then the job's `labels`, then `relabel_configs`.
use trine_collect::relabel::{LabelPairs, Rule, relabel};

use crate::line::Labels;

const TENANT: &str = "__tenant_id__";

/// The labels and rules of a job.
#[derive(Clone, Debug)]
pub(crate) struct Labeller {
    fixed: Labels,
    rules: Vec<Rule>,
}

impl Labeller {
    pub(crate) fn new(fixed: Labels, rules: Vec<Rule>) -> Self {
        Self { fixed, rules }
    }

    /// Without rules, labels that begin with `__` need not be made.
    pub(crate) fn has_rules(&self) -> bool {
        !self.rules.is_empty()
    }

    /// Sets `labels`, and allocates nothing if they are right already. Returns `false` if a rule drops the message.
    pub(crate) fn label<'a>(&'a self, mut pairs: LabelPairs<'a>, labels: &mut Labels) -> bool {
        pairs.retain(|name| !self.fixed.contains_key(name));
        self.fixed.iter().for_each(|(name, value)| pairs.push(name, value));
        if !relabel(&self.rules, &mut pairs) {
            return false;
        }
        pairs.retain(|name| !name.starts_with("__") || name == TENANT);
        let is_known = |(name, value): (&str, &str)| labels.get(name).is_some_and(|known| known == value);
        if pairs.iter().count() != labels.len() || !pairs.iter().all(is_known) {
            *labels = pairs.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        }
        true
    }
}
