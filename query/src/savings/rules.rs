//! The keep rules and drop rules of one tenant, and their changes. Nothing here parses their queries.
use serde::{Deserialize, Serialize};
use trine_store::model::Signal;

/// The share that stands for everything, in parts per million.
pub const SHARE_ALL: u32 = 1_000_000;
pub const KEEP_RULES_MAX: usize = 32;
/// Drop rules of a tenant that have no end.
pub const DROP_RULES_MAX: usize = 256;
pub const NAME_BYTES_MAX: usize = 64;
pub const QUERY_BYTES_MAX: usize = 8192;
/// Lead over the clock with which a drop rule begins and ends. Every node knows the change by then.
pub const DROP_LEAD_MS: i64 = 15_000;
/// Bytes of a tenant's rules, with the ended ones.
const BYTES_MAX: usize = 1 << 20;
/// Memory that a rule takes besides its texts.
const OVERHEAD_BYTES: usize = 256;
/// Time after its end for which a drop rule stays in any case, so that a retry is treated like its first try.
const RETRY_MS: i64 = 24 * 3_600_000;

/// Traces that are copied into the tenant's companion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepRule {
    /// Unique in the cluster, and larger than that of every earlier rule.
    pub id: u64,
    pub name: String,
    /// Query in TraceQL.
    pub traces: String,
    /// Selector of the streams whose lines are kept with their traces.
    pub logs: Option<String>,
    /// Share of the matching traces, up to [`SHARE_ALL`].
    pub share_ppm: u32,
    /// Unix ms.
    pub created_ms: i64,
    pub created_by: String,
}

/// Samples or lines that are not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropRule {
    /// Unique in the cluster, and larger than that of every earlier rule.
    pub id: u64,
    pub name: String,
    #[serde(with = "signal_number")]
    pub signal: Signal,
    /// Matchers of series, or a selector of streams with filters.
    pub selector: String,
    /// Share of the matching lines that is stored all the same.
    pub keep_ppm: u32,
    /// First time of the facts that are dropped, Unix ms.
    pub from_ms: i64,
    /// First time of the facts that are stored again; `i64::MAX` while there is none.
    pub until_ms: i64,
    pub created_by: String,
}

/// The rules of one tenant, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Savings {
    /// Differs after each change.
    pub version: u64,
    /// Whether the tenant's companion may have copies. It stays set when the rules are removed.
    pub has_kept: bool,
    pub keep: Vec<KeepRule>,
    /// Includes ended rules, whose names may repeat.
    pub drop: Vec<DropRule>,
}

/// A change of a tenant's rules. Variants are added at the end only: their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    AddKeep(KeepRule),
    RemoveKeep {
        name: String,
    },
    /// Announces a copy that no rule makes.
    MarkKept,
    AddDrop(DropRule),
    EndDrop {
        name: String,
        until_ms: i64,
    },
    /// Removes ended drop rules that no query needs any more.
    ForgetDrops {
        ids: Vec<u64>,
    },
}

/// Refusal of a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotApplied {
    #[error("a name has 1 to {NAME_BYTES_MAX} letters, digits, `_`, `.` and `-`, and begins with a letter or digit")]
    Name,
    #[error("a query has 1 to {QUERY_BYTES_MAX} bytes; divide a longer one into several rules")]
    Query,
    #[error("a share is at most 100%")]
    Share,
    #[error("spans have no drop rules; use a keep rule and a shorter retention.traces")]
    Spans,
    #[error("another rule is named {name} already; remove it first, or choose another name")]
    Exists { name: String },
    #[error("a tenant may have {rules_max} rules of this kind; remove one first")]
    TooMany { rules_max: usize },
    #[error(
        "the rules of a tenant may have {BYTES_MAX} bytes; remove some first. A drop rule frees its bytes a day after its end"
    )]
    Full,
}

impl NotApplied {
    /// Whether the rule is sound, and other rules are in its way.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Exists { .. } | Self::TooMany { .. } | Self::Full)
    }
}

impl KeepRule {
    fn bytes(&self) -> usize {
        let logs = self.logs.as_ref().map_or(0, String::len);
        self.name.len() + self.traces.len() + logs + self.created_by.len() + OVERHEAD_BYTES
    }
}

impl DropRule {
    /// Whether the rule has no end.
    pub fn is_active(&self) -> bool {
        self.until_ms == i64::MAX
    }

    /// Whether the rule ended so long ago that nobody repeats a write of its time.
    pub fn is_past_retries(&self, now_ms: i64) -> bool {
        self.until_ms < now_ms.saturating_sub(RETRY_MS)
    }

    fn bytes(&self) -> usize {
        self.name.len() + self.selector.len() + self.created_by.len() + OVERHEAD_BYTES
    }
}

impl Savings {
    /// Applies a change, and returns whether it made a difference. `id` becomes the version, and the id of a new rule.
    pub fn apply(&mut self, change: Change, id: u64) -> Result<bool, NotApplied> {
        let has_changed = match change {
            Change::AddKeep(rule) => self.add_keep(KeepRule { id, ..rule })?,
            Change::RemoveKeep { name } => remove(&mut self.keep, |rule| rule.name == name),
            Change::MarkKept => !std::mem::replace(&mut self.has_kept, true),
            Change::AddDrop(rule) => self.add_drop(DropRule { id, until_ms: i64::MAX, ..rule })?,
            Change::EndDrop { name, until_ms } => self.end_drop(&name, until_ms),
            Change::ForgetDrops { ids } => remove(&mut self.drop, |rule| !rule.is_active() && ids.contains(&rule.id)),
        };
        if has_changed {
            self.version = id;
        }
        Ok(has_changed)
    }

    /// Whether the tenant is like one that never had a rule.
    pub fn is_empty(&self) -> bool {
        !self.has_kept && self.drop.is_empty()
    }

    /// Memory that the rules take.
    pub fn bytes(&self) -> usize {
        let rules = self.keep.iter().map(KeepRule::bytes).chain(self.drop.iter().map(DropRule::bytes));
        OVERHEAD_BYTES + rules.sum::<usize>()
    }

    fn add_keep(&mut self, rule: KeepRule) -> Result<bool, NotApplied> {
        check(&rule.name, &rule.traces, rule.share_ppm)?;
        rule.logs.as_deref().map_or(Ok(()), check_query)?;
        if let Some(known) = self.keep.iter().find(|known| known.name == rule.name) {
            let is_same = known.traces == rule.traces && known.logs == rule.logs && known.share_ppm == rule.share_ppm;
            return if is_same { Ok(false) } else { Err(NotApplied::Exists { name: rule.name }) };
        }
        if self.keep.len() >= KEEP_RULES_MAX {
            return Err(NotApplied::TooMany { rules_max: KEEP_RULES_MAX });
        }
        self.make_room(rule.bytes(), rule.created_ms)?;
        self.keep.push(rule);
        self.has_kept = true;
        Ok(true)
    }

    fn add_drop(&mut self, rule: DropRule) -> Result<bool, NotApplied> {
        check(&rule.name, &rule.selector, rule.keep_ppm)?;
        if rule.signal == Signal::Traces {
            return Err(NotApplied::Spans);
        }
        if let Some(known) = self.drop.iter().find(|known| known.is_active() && known.name == rule.name) {
            let is_same =
                known.signal == rule.signal && known.selector == rule.selector && known.keep_ppm == rule.keep_ppm;
            return if is_same { Ok(false) } else { Err(NotApplied::Exists { name: rule.name }) };
        }
        if self.drop.iter().filter(|known| known.is_active()).count() >= DROP_RULES_MAX {
            return Err(NotApplied::TooMany { rules_max: DROP_RULES_MAX });
        }
        self.make_room(rule.bytes(), rule.from_ms)?;
        self.drop.push(rule);
        Ok(true)
    }

    fn end_drop(&mut self, name: &str, until_ms: i64) -> bool {
        let Some(rule) = self.drop.iter_mut().find(|rule| rule.is_active() && rule.name == name) else { return false };
        rule.until_ms = until_ms.max(rule.from_ms);
        true
    }

    /// Forgets the drop rules that ended first. Otherwise, a tenant whose facts never expire would be full for good.
    fn make_room(&mut self, bytes: usize, now_ms: i64) -> Result<(), NotApplied> {
        let mut excess = (self.bytes() + bytes).saturating_sub(BYTES_MAX);
        let mut ended: Vec<&DropRule> = self.drop.iter().filter(|rule| rule.is_past_retries(now_ms)).collect();
        ended.sort_by_key(|rule| std::cmp::Reverse(rule.until_ms));
        let mut ids = Vec::new();
        while excess > 0 {
            let oldest = ended.pop().ok_or(NotApplied::Full)?;
            excess = excess.saturating_sub(oldest.bytes());
            ids.push(oldest.id);
        }
        self.drop.retain(|rule| !ids.contains(&rule.id));
        Ok(())
    }
}

/// Returns whether any rule was removed.
fn remove<T>(rules: &mut Vec<T>, is_gone: impl Fn(&T) -> bool) -> bool {
    let before = rules.len();
    rules.retain(|rule| !is_gone(rule));
    rules.len() < before
}

fn check(name: &str, query: &str, share_ppm: u32) -> Result<(), NotApplied> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    if !is_plain || name.len() > NAME_BYTES_MAX || !name.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Err(NotApplied::Name);
    }
    if share_ppm > SHARE_ALL {
        return Err(NotApplied::Share);
    }
    check_query(query)
}

fn check_query(query: &str) -> Result<(), NotApplied> {
    if (1..=QUERY_BYTES_MAX).contains(&query.len()) { Ok(()) } else { Err(NotApplied::Query) }
}

/// Stores a signal as its number.
mod signal_number {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use trine_store::model::Signal;

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(super) fn serialize<S: Serializer>(signal: &Signal, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(*signal as u8)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Signal, D::Error> {
        Signal::from_u8(u8::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("unknown signal"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keeping(name: &str, traces: &str) -> Change {
        Change::AddKeep(KeepRule { name: name.into(), traces: traces.into(), ..KeepRule::default() })
    }

    fn dropping(name: &str, selector: &str, from_ms: i64) -> Change {
        let (name, selector, created_by) = (name.to_owned(), selector.to_owned(), String::new());
        Change::AddDrop(DropRule {
            id: 0,
            name,
            signal: Signal::Logs,
            selector,
            keep_ppm: 0,
            from_ms,
            until_ms: i64::MAX,
            created_by,
        })
    }

    fn ending(name: &str, until_ms: i64) -> Change {
        Change::EndDrop { name: name.into(), until_ms }
    }

    #[test]
    fn a_repeated_change_makes_no_difference_and_the_mark_outlasts_its_rule() {
        let mut rules = Savings::default();
        let removal = Change::RemoveKeep { name: "a".into() };
        let changes = [keeping("a", "{}"), removal, dropping("a", "x", 10), ending("a", 5), dropping("a", "y", 20)];
        for (id, change) in (1..).zip(changes) {
            assert_eq!((rules.apply(change.clone(), id), rules.apply(change, 99)), (Ok(true), Ok(false)));
            assert_eq!(rules.version, id);
        }
        assert!(rules.has_kept && rules.keep.is_empty());
        let times: Vec<_> = rules.drop.iter().map(|rule| (rule.id, rule.from_ms, rule.until_ms)).collect();
        assert_eq!(times, [(3, 10, 10), (5, 20, i64::MAX)]);
        assert_eq!(rules.apply(dropping("a", "z", 30), 6), Err(NotApplied::Exists { name: "a".into() }));
        assert_eq!(rules.apply(Change::ForgetDrops { ids: vec![3, 5] }, 6), Ok(true));
        assert_eq!(rules.drop.len(), 1, "an active rule is not forgotten");
    }

    #[test]
    fn names_queries_and_counts_are_bounded() {
        let mut rules = Savings::default();
        for name in ["", "-a", "a b", "a/b", &"a".repeat(NAME_BYTES_MAX + 1)] {
            assert_eq!(rules.apply(keeping(name, "{}"), 1), Err(NotApplied::Name), "{name}");
        }
        assert_eq!(rules.apply(keeping("a", &"x".repeat(QUERY_BYTES_MAX + 1)), 1), Err(NotApplied::Query));
        assert!(rules.is_empty());
        let kept = (0..300_u64).filter(|id| rules.apply(keeping(&id.to_string(), "{}"), *id).is_ok()).count();
        let dropped = (0..300_u64).filter(|id| rules.apply(dropping(&id.to_string(), "x", 0), *id).is_ok()).count();
        assert_eq!((kept, dropped), (KEEP_RULES_MAX, DROP_RULES_MAX));
    }

    #[test]
    fn a_full_tenant_forgets_the_rule_that_ended_first() {
        let (mut rules, long) = (Savings::default(), "x".repeat(QUERY_BYTES_MAX));
        let taken = (0..200_u64).filter(|id| rules.apply(dropping(&id.to_string(), &long, 0), *id).is_ok()).count();
        assert_eq!((rules.apply(ending("1", 9), 200), rules.apply(ending("2", 5), 201)), (Ok(true), Ok(true)));
        assert_eq!(rules.apply(dropping("n", &long, RETRY_MS), 202), Err(NotApplied::Full));
        assert_eq!(rules.apply(dropping("n", &long, RETRY_MS + 10), 202), Ok(true));
        assert!(rules.drop.len() == taken && rules.drop.iter().all(|rule| rule.name != "2"));
    }
}
