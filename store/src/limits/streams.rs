//! Retention of log streams by their labels. It only shortens: the tenant's cut-off is that of its longest retention.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{decode_matchers, encode_matchers};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::index::Matcher;
use crate::model::Labels;
use crate::model::tenant::is_companion;

/// The retention of the streams that satisfy all matchers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamAge {
    pub matchers: Vec<Matcher>,
    /// 0 keeps the lines for ever.
    pub kept_ms: u64,
}

/// The rules of one tenant. The first one that fits a stream counts.
pub type StreamRules = Arc<[StreamAge]>;

/// The rules of all tenants, and the time that they count from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamAges {
    /// Unix ms. It never goes back while there are rules.
    pub now_ms: u64,
    /// By tenant. The empty name stands for all tenants that are not named, but not for companions.
    pub rules: Arc<BTreeMap<Box<str>, StreamRules>>,
}

/// A new time, and perhaps new rules of some tenants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgesChange {
    pub now_ms: u64,
    /// `None` removes the tenant's own rules.
    pub rules: Vec<(Box<str>, Option<StreamRules>)>,
}

impl StreamAges {
    /// The rules of a tenant that may have expired lines from `first_ns` on. `None` if there are no such lines.
    pub fn of(&self, tenant: &str, first_ns: i64) -> Option<StreamCutoffs> {
        let rules = self.rules.get(tenant).or_else(|| self.rules.get("").filter(|_| !is_companion(tenant)))?;
        let mut cutoffs = StreamCutoffs { now_ms: self.now_ms, rules: rules.clone(), greatest_ns: i64::MIN };
        cutoffs.greatest_ns = rules.iter().map(|rule| cutoffs.at(rule)).max()?;
        (first_ns < cutoffs.greatest_ns).then_some(cutoffs)
    }

    pub fn apply(&mut self, change: AgesChange) {
        self.now_ms = self.now_ms.max(change.now_ms);
        for (tenant, rules) in change.rules {
            let all = Arc::make_mut(&mut self.rules);
            match rules {
                Some(rules) => drop(all.insert(tenant, rules)),
                None => drop(all.remove(&tenant)),
            }
        }
        if self.rules.is_empty() {
            // A manifest without rules has no time, and replicas that restart must agree with the others.
            self.now_ms = 0;
        }
    }

    /// Written as the change that makes it.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let rules = self.rules.iter().map(|(tenant, rules)| (tenant.clone(), Some(rules.clone()))).collect();
        AgesChange { now_ms: self.now_ms, rules }.encode(out);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let mut ages = Self::default();
        ages.apply(AgesChange::decode(r)?);
        Ok(ages)
    }
}

impl AgesChange {
    /// `now_ms count (tenant has_rules(u8) [count (kept_ms matchers)*])*`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.now_ms);
        put_uvarint(out, self.rules.len() as u64);
        for (tenant, rules) in &self.rules {
            put_bytes(out, tenant.as_bytes());
            out.push(u8::from(rules.is_some()));
            let Some(rules) = rules else { continue };
            put_uvarint(out, rules.len() as u64);
            for rule in rules.iter() {
                put_uvarint(out, rule.kept_ms);
                encode_matchers(&rule.matchers, out);
            }
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let mut change = Self { now_ms: r.uvarint("time of stream retention")?, rules: Vec::new() };
        for _ in 0..r.count(2, "tenants count")? {
            let tenant = r.str("tenant")?.into();
            let rules = match r.u8("rules tag")? {
                0 => None,
                _ => Some((0..r.count(2, "rules count")?).map(|_| rule(r)).collect::<Result<_, _>>()?),
            };
            change.rules.push((tenant, rules));
        }
        Ok(change)
    }
}

fn rule(r: &mut Reader<'_>) -> Result<StreamAge, Error> {
    Ok(StreamAge { kept_ms: r.uvarint("retention")?, matchers: decode_matchers(r)? })
}

/// The times before which the lines of one tenant's streams have expired.
#[derive(Clone, Debug)]
pub struct StreamCutoffs {
    now_ms: u64,
    rules: StreamRules,
    greatest_ns: i64,
}

impl StreamCutoffs {
    /// The cut-off of a stream, in ns.
    pub fn of(&self, labels: &Labels) -> i64 {
        let fits = |rule: &&StreamAge| rule.matchers.iter().all(|m| m.matches(labels.get(&m.name).unwrap_or_default()));
        self.rules.iter().find(fits).map_or(i64::MIN, |rule| self.at(rule))
    }

    /// No stream has a later cut-off.
    pub fn greatest_ns(&self) -> i64 {
        self.greatest_ns
    }

    fn at(&self, rule: &StreamAge) -> i64 {
        let at_ms = self.now_ms.checked_sub(rule.kept_ms).filter(|_| rule.kept_ms > 0);
        at_ms.map_or(i64::MIN, |ms| i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(1_000_000))
    }
}
