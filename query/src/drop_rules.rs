//! Drop rules as writers apply them (ADR 0056). The fate of a fact follows from its content, its own time and the rules.
//! So all nodes decide alike about a retry (P3).
mod dropper;
mod index;
mod needles;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use trine_store::index::Matcher;
use trine_store::model::Signal;

pub use self::dropper::{Dropped, Dropper, IncomingLine, SparedBy, StreamRules};
use self::index::Index;
use self::needles::{Needles, stride_of};
use crate::error::{Error, Result};
use crate::fragment::filter::refuse_in;
use crate::logql::LineStages;
use crate::savings::{DropRule, Savings};
use crate::{panics, promql};

impl DropRule {
    /// Whether the rule applies at some time of a range, which includes both ends.
    pub fn applies_in(&self, (start_ms, end_ms): (i64, i64)) -> bool {
        self.from_ms <= end_ms && start_ms.max(self.from_ms) < self.until_ms
    }
}

/// The compiled rules of a node's tenants.
#[derive(Debug, Default)]
pub struct CompiledDrops(Mutex<HashMap<String, Arc<TenantDrops>>>);

impl CompiledDrops {
    /// Returns the drop rules among a tenant's current rules, if there are any.
    pub fn of(&self, tenant: &str, savings: &Arc<Savings>) -> Option<Arc<TenantDrops>> {
        if savings.drop.is_empty() {
            return None;
        }
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.get(tenant).is_none_or(|known| !Arc::ptr_eq(&known.savings, savings)) {
            // The metadata holds all rules that are still current.
            all.retain(|_, known| Arc::strong_count(&known.savings) > 1);
            all.insert(tenant.to_owned(), Arc::new(TenantDrops::new(savings.clone())));
        }
        all.get(tenant).cloned()
    }
}

/// The rules of one tenant. They are compiled at their first use.
#[derive(Debug)]
pub struct TenantDrops {
    savings: Arc<Savings>,
    series: OnceLock<RuleSet>,
    lines: OnceLock<RuleSet>,
}

impl TenantDrops {
    fn new(savings: Arc<Savings>) -> Self {
        Self { savings, series: OnceLock::new(), lines: OnceLock::new() }
    }

    /// Begins a request. `None` if the signal has no rules.
    pub fn dropper(&self, signal: Signal) -> Option<Dropper<'_>> {
        self.set(signal).map(Dropper::new)
    }

    /// The rules of a signal, each with matchers that all its facts satisfy.
    pub fn with_matchers(&self, signal: Signal) -> impl Iterator<Item = (&DropRule, &[Matcher])> {
        self.set(signal).into_iter().flat_map(|set| &set.rules).map(|one| (&one.rule, one.matchers.as_slice()))
    }

    fn set(&self, signal: Signal) -> Option<&RuleSet> {
        let set = match signal {
            Signal::Metrics => &self.series,
            Signal::Logs => &self.lines,
            Signal::Traces => return None,
        };
        Some(set.get_or_init(|| RuleSet::new(&self.savings.drop, signal))).filter(|set| !set.rules.is_empty())
    }
}

#[derive(Debug)]
struct Compiled {
    rule: DropRule,
    /// The selector, and the filters on the level.
    matchers: Vec<Matcher>,
    /// `None` for series.
    stages: Option<LineStages>,
    /// The longest stride at which the set's needles find each of its lines. `None` if it has no needles.
    stride: Option<usize>,
    has_panicked: AtomicBool,
}

impl Compiled {
    /// Tests a line with the stages. After a panic, the rule drops nothing more, so that the tenant's writes go on.
    #[inline]
    fn passes(&self, test: impl FnOnce(&LineStages) -> bool) -> bool {
        !self.has_panicked.load(Ordering::Relaxed)
            && panics::contain(|| self.stages.as_ref().is_some_and(test)).unwrap_or_else(|_| {
                self.has_panicked.store(true, Ordering::Relaxed);
                false
            })
    }
}

/// The rules of one signal.
#[derive(Debug)]
struct RuleSet {
    /// Unique in this process, and never 0.
    id: u32,
    rules: Vec<Compiled>,
    index: Index,
    /// Finds the literals of all line filters in one pass.
    needles: Option<Needles>,
}

impl RuleSet {
    fn new(all: &[DropRule], signal: Signal) -> Self {
        static NEXT_ID: AtomicU32 = AtomicU32::new(1);
        let (mut rules, mut index, mut needles) = (Vec::new(), Index::default(), Vec::new());
        for rule in all.iter().filter(|rule| rule.signal == signal) {
            // The node that took the rule has checked it. A rule that this release cannot read drops nothing.
            let Ok(Ok((mut matchers, stages))) = panics::contain(|| parse(signal, &rule.selector)) else { continue };
            index.push(&matchers);
            matchers.extend(stages.iter().flat_map(|s| &s.labels).filter(|m| m.name == "detected_level").cloned());
            let own = stages.as_ref().map(LineStages::needles).unwrap_or_default();
            let stride = stride_of(&own);
            if stride.is_some() {
                needles.extend(own.into_iter().map(|literal| (rules.len(), literal)));
            }
            rules.push(Compiled { rule: rule.clone(), matchers, stages, stride, has_panicked: AtomicBool::new(false) });
        }
        let needles = (!needles.is_empty()).then(|| Needles::new(&needles));
        Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), rules, index, needles }
    }
}

/// Checks the query of a new rule.
pub fn check(signal: Signal, query: &str) -> Result<()> {
    parse(signal, query).map(drop)
}

fn parse(signal: Signal, query: &str) -> Result<(Vec<Matcher>, Option<LineStages>)> {
    let refused = |message: &str| Err(Error::Parse { message: message.to_owned() });
    match signal {
        Signal::Metrics => {
            let matchers = promql::parse_selector(query)?;
            refuse_in(&matchers, "a drop rule")?;
            if matchers.iter().all(Matcher::matches_empty) {
                return refused("a drop rule needs at least one non-empty matcher, such as the name of a metric");
            }
            Ok((matchers, None))
        }
        Signal::Logs => LineStages::parse(query).map(|(matchers, stages)| (matchers, Some(stages))),
        Signal::Traces => refused(
            "spans have no drop rules, because a missing span breaks its trace; shorten retention.traces, and keep the \
             important traces with `trine keep add`",
        ),
    }
}
