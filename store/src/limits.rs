//! Data that readers of a shard do not see: facts older than their retention, and deleted series, lines and traces.
//!
//! These come out of the shard's log, so they are the same on every replica at one position. They hide at once; compaction
//! leaves out what they hide when it rewrites a block.
mod lines;
mod streams;
mod tenants;
mod traces;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use lines::{DeleteLines, DeleteStep, LineTombstone, LineTombstones, LinesStep};
pub use streams::{AgesChange, StreamAge, StreamAges, StreamCutoffs, StreamRules};
pub use tenants::TenantStep;
pub use traces::{DeleteTraces, HiddenTraces, TraceIds};

use self::tenants::CLOSED;
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::index::{Matcher, read_matcher};
use crate::model::tenant::kind_of;
use crate::model::{STORED_TENANT_BYTES_MAX, Signal};
use crate::slots::Share;

/// From which time on facts of one signal are kept, by tenant. Times are ms for metrics, ns for rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cutoffs {
    all: i64,
    /// Tenants with a cut-off of their own, and [kinds of companions](kind_of).
    tenants: BTreeMap<Box<str>, i64>,
}

impl Default for Cutoffs {
    /// Everything is kept.
    fn default() -> Self {
        Self { all: i64::MIN, tenants: BTreeMap::new() }
    }
}

impl Cutoffs {
    /// Facts before `all` are expired, of the named tenants those before their own time.
    pub fn new<'t>(all: i64, tenants: impl IntoIterator<Item = (&'t str, i64)>) -> Self {
        let named: BTreeMap<&str, i64> = tenants.into_iter().collect();
        let inherited = |name: &str| kind_of(name).and_then(|kind| named.get(kind)).copied().unwrap_or(all);
        let own = named.iter().filter(|(name, at)| **at != inherited(name));
        Self { all, tenants: own.map(|(name, at)| ((*name).into(), *at)).collect() }
    }

    /// Facts of the tenant before this time are expired.
    pub fn of(&self, tenant: &str) -> i64 {
        self.tenants.get(tenant).or_else(|| self.tenants.get(kind_of(tenant)?)).copied().unwrap_or(self.all)
    }

    /// The greatest cut-off of any tenant that is not closed.
    pub fn greatest(&self) -> i64 {
        self.tenants.values().copied().filter(|cutoff| *cutoff != CLOSED).fold(self.all, i64::max)
    }

    /// Whether nothing ever expires.
    pub fn is_empty(&self) -> bool {
        self.tenants.is_empty() && self.all == i64::MIN
    }

    /// Moves every tenant's cut-off to that of `to`, but never back: what has expired may be gone already.
    pub fn advance(&mut self, to: &Self) {
        self.combine(to, i64::max);
    }

    /// Replaces each cut-off after `now` by that of `to`. Only a wrong clock makes such a one, and it refuses all fresh facts.
    pub(crate) fn rewind(&mut self, now: i64, to: &Self) {
        self.combine(to, |own, other| if own > now { other.min(now) } else { own });
    }

    /// Chooses between each cut-off and that of `to`. Expiry opens no closed tenant.
    fn combine(&mut self, to: &Self, choose: impl Fn(i64, i64) -> i64) {
        let chosen = |name: &str| if self.is_closed(name) { CLOSED } else { choose(self.of(name), to.of(name)) };
        let names = self.tenants.keys().chain(to.tenants.keys());
        *self = Self::new(choose(self.all, to.all), names.map(|name| (&**name, chosen(name))));
    }

    /// Whether any tenant's cut-off is later than that of `other` by `step` at least.
    pub fn is_beyond(&self, other: &Self, step: i64) -> bool {
        let is_later = |here: i64, there: i64| here.saturating_sub(there) >= step && here > there;
        let mut names = self.tenants.keys().chain(other.tenants.keys());
        is_later(self.all, other.all) || names.any(|name| is_later(self.of(name), other.of(name)))
    }

    /// `all(i64) count (tenant at(i64))*`, by name.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.all.to_le_bytes());
        put_uvarint(out, self.tenants.len() as u64);
        for (tenant, at) in &self.tenants {
            put_bytes(out, tenant.as_bytes());
            out.extend_from_slice(&at.to_le_bytes());
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let all = r.u64("cut-off")? as i64;
        let n = r.count(9, "cut-offs count")?;
        let mut cutoffs = Self { all, tenants: BTreeMap::new() };
        for _ in 0..n {
            let tenant = tenant(r)?;
            cutoffs.tenants.insert(tenant.into(), r.u64("cut-off")? as i64);
        }
        Ok(cutoffs)
    }
}

fn tenant<'a>(r: &mut Reader<'a>) -> Result<&'a str, Error> {
    let at = r.position();
    let tenant = r.str("tenant")?;
    let is_valid = !tenant.is_empty() && tenant.len() <= STORED_TENANT_BYTES_MAX;
    is_valid.then_some(tenant).ok_or(Error::Invalid { what: "tenant", at })
}

/// A request to delete series: of one tenant's series that satisfy all matchers, the samples within a time range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteSeries {
    /// Names the request: a shard carries it out once.
    pub id: u64,
    pub tenant: Box<str>,
    pub matchers: Vec<Matcher>,
    /// Both inclusive.
    pub min_ms: i64,
    pub max_ms: i64,
}

impl DeleteSeries {
    /// Matchers of one request at most.
    pub const MATCHERS_MAX: usize = 64;

    /// `id tenant min(i64) max(i64) count (op(u8) name value)*`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.id);
        put_bytes(out, self.tenant.as_bytes());
        out.extend_from_slice(&self.min_ms.to_le_bytes());
        out.extend_from_slice(&self.max_ms.to_le_bytes());
        encode_matchers(&self.matchers, out);
    }

    /// Checks everything, so that a request that decodes can be carried out.
    pub fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let id = r.uvarint("delete request")?;
        let tenant = tenant(r)?.into();
        let (min_ms, max_ms) = (r.u64("least time")? as i64, r.u64("greatest time")? as i64);
        Ok(Self { id, tenant, matchers: decode_matchers(r)?, min_ms, max_ms })
    }
}

fn encode_matchers(matchers: &[Matcher], out: &mut Vec<u8>) {
    put_uvarint(out, matchers.len() as u64);
    for matcher in matchers {
        out.push(matcher.op as u8);
        put_bytes(out, matcher.name.as_bytes());
        put_bytes(out, matcher.value.as_bytes());
    }
}

fn decode_matchers(r: &mut Reader<'_>) -> Result<Vec<Matcher>, Error> {
    let at = r.position();
    let n = r.count(3, "matchers count")?;
    if n > DeleteSeries::MATCHERS_MAX {
        return Err(Error::Invalid { what: "matchers count", at });
    }
    (0..n).map(|_| read_matcher(r)).collect()
}

/// A deletion at a position of the shard's log: it concerns what was written before, and nothing that comes after.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tombstone {
    /// Log index of the deletion.
    pub index: u64,
    pub delete: DeleteSeries,
}

impl Tombstone {
    /// Whether samples of a block or head that was closed at log index `made_at` are concerned.
    pub fn concerns(&self, tenant: &str, made_at: u64) -> bool {
        self.index >= made_at && *self.delete.tenant == *tenant
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.index);
        self.delete.encode(out);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        Ok(Self { index: r.uvarint("tombstone index")?, delete: DeleteSeries::decode(r)? })
    }
}

/// The log lines that readers do not see, although they are newer than their tenant's cut-off. Shards have them from level 2 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HiddenLines {
    /// Requests to delete lines, and from level 3 on those to delete traces.
    pub tombstones: LineTombstones,
    pub ages: StreamAges,
}

impl HiddenLines {
    /// The part that a compaction of a signal leaves out.
    pub(crate) fn to_remove(&self, signal: Signal) -> Self {
        let mut tombstones = self.tombstones.clone();
        tombstones.retain(|tombstone| tombstone.removes_at.is_some() && tombstone.delete.signal() == signal);
        Self { tombstones, ages: if signal == Signal::Logs { self.ages.clone() } else { StreamAges::default() } }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tombstones.is_empty() && self.ages.rules.is_empty()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.tombstones.encode(out);
        self.ages.encode(out);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        Ok(Self { tombstones: LineTombstones::decode(r)?, ages: StreamAges::decode(r)? })
    }
}

/// What readers of a shard's metrics do not see.
#[derive(Clone, Debug, Default)]
pub struct Limits {
    pub cutoffs: Arc<Cutoffs>,
    pub tombstones: Vec<Arc<Tombstone>>,
    /// Log indexes at which the view's frozen heads were, oldest first; the heads behind them are open.
    pub frozen: Vec<u64>,
    /// Series of older blocks may belong to other shards.
    pub share: Option<Arc<Share>>,
}

impl Limits {
    /// Tombstones that concern the tenant's samples of what was closed at `made_at`, within a time range.
    pub(crate) fn of<'a>(
        &'a self,
        tenant: &'a str,
        made_at: u64,
        (min_ms, max_ms): (i64, i64),
    ) -> impl Iterator<Item = &'a DeleteSeries> {
        let concerned = self.tombstones.iter().filter(move |t| t.concerns(tenant, made_at)).map(|t| &t.delete);
        concerned.filter(move |d| d.min_ms <= max_ms && d.max_ms >= min_ms)
    }

    /// The share, if a block that was made at this log index may have series of other shards.
    pub(crate) fn share_of(&self, made_at: u64) -> Option<&Share> {
        self.share.as_deref().filter(|share| share.concerns(made_at))
    }

    /// Whether anything of the tenant was deleted.
    pub(crate) fn has_deleted(&self, tenant: &str) -> bool {
        self.tombstones.iter().any(|t| *t.delete.tenant == *tenant)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::index::MatchOp;

    #[test]
    fn the_stream_rules_of_all_tenants_leave_companions_out() {
        let rules = StreamRules::from(vec![StreamAge { matchers: Vec::new(), kept_ms: 1 }]);
        let mut ages = StreamAges::default();
        ages.apply(AgesChange { now_ms: 1000, rules: vec![("".into(), Some(rules))] });
        assert_eq!(["a", "a~kept", "a~usage"].map(|name| ages.of(name, 0).is_some()), [true, false, false]);
    }

    #[test]
    fn a_companion_follows_its_kind_unless_it_is_named() {
        let of = |cutoffs: &Cutoffs| ["a", "a~kept", "b~kept", "a~usage"].map(|name| cutoffs.of(name));
        let mut cutoffs = Cutoffs::default();
        cutoffs.advance(&Cutoffs::new(100, [("~kept", 10), ("b~kept", 100)]));
        assert_eq!(of(&cutoffs), [100, 10, 100, 100]);
        cutoffs.advance(&Cutoffs::new(50, []));
        assert_eq!(of(&cutoffs), [100, 50, 100, 100], "a size limit holds for all");
    }

    #[test]
    fn a_cut_off_never_goes_back() {
        let mut cutoffs = Cutoffs::new(100, [("long", 10), ("short", 200)]);
        assert_eq!((cutoffs.of("a"), cutoffs.of("long"), cutoffs.of("short")), (100, 10, 200));
        // `new` gets a longer retention than it had, `short` loses its own.
        cutoffs.advance(&Cutoffs::new(150, [("long", 60), ("new", 20)]));
        assert_eq!((cutoffs.of("a"), cutoffs.of("long"), cutoffs.of("new"), cutoffs.of("short")), (150, 60, 100, 200));
        cutoffs.advance(&Cutoffs::new(300, []));
        assert_eq!(cutoffs, Cutoffs::new(300, []));
        assert_eq!(cutoffs.greatest(), 300);
    }

    #[test]
    fn a_deletion_concerns_what_was_before_it() {
        let delete = DeleteSeries { id: 1, tenant: "t".into(), matchers: Vec::new(), min_ms: 10, max_ms: 20 };
        let limits = Limits { tombstones: vec![Arc::new(Tombstone { index: 7, delete })], ..Limits::default() };
        let count = |tenant, made_at, range| limits.of(tenant, made_at, range).count();
        assert_eq!((count("t", 7, (0, 10)), count("t", 8, (0, 10)), count("u", 7, (0, 10))), (1, 0, 0));
        assert_eq!((count("t", 0, (0, 9)), count("t", 0, (20, 30)), count("t", 0, (21, 30))), (0, 1, 0));
    }

    proptest! {
        #[test]
        fn cutoffs_come_back_and_only_rise(all: i64, tenants: Vec<(u8, i64)>, to: i64, others: Vec<(u8, i64)>) {
            let of = |all, tenants: &[(u8, i64)]| {
                let named: Vec<(String, i64)> = tenants.iter().map(|(n, at)| (format!("t{}", n % 4), *at)).collect();
                Cutoffs::new(all, named.iter().map(|(n, at)| (n.as_str(), *at)))
            };
            let (before, to) = (of(all, &tenants), of(to, &others));
            let mut out = Vec::new();
            before.encode(&mut out);
            prop_assert_eq!(&Cutoffs::decode(&mut Reader::new(&out)).unwrap(), &before);
            let mut after = before.clone();
            after.advance(&to);
            for name in ["t0", "t1", "t2", "t3", "other"] {
                prop_assert_eq!(after.of(name), before.of(name).max(to.of(name)));
            }
        }

        #[test]
        fn deletions_come_back(index: u64, id: u64, min_ms: i64, max_ms: i64, names: Vec<(u8, String)>) {
            let op = |n: u8| MatchOp::from_u8(n % 2).unwrap();
            let matchers = names.iter().take(9).map(|(n, v)| Matcher::new("a", op(*n), v.clone()).unwrap()).collect();
            let delete = DeleteSeries { id, tenant: "t".into(), matchers, min_ms, max_ms };
            let tombstone = Tombstone { index, delete };
            let mut out = Vec::new();
            tombstone.encode(&mut out);
            prop_assert_eq!(Tombstone::decode(&mut Reader::new(&out)).unwrap(), tombstone);
        }

        #[test]
        fn garbage_never_panics(bytes: Vec<u8>) {
            let _unchecked = Tombstone::decode(&mut Reader::new(&bytes));
            let _unchecked = HiddenLines::decode(&mut Reader::new(&bytes));
            let _unchecked = Cutoffs::decode(&mut Reader::new(&bytes));
        }
    }
}
