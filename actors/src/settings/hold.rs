//! Lengthens the retention of a tenant while its keep rules have not copied what would expire (ADR 0054).
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_query::savings::KeepRule;
use trine_store::limits::{StreamAge, StreamRules};
use trine_store::model::Signal;

use crate::config::retention_periods::{RetentionPeriods, RulesByTenant};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Time before a position that is held, too. It covers early lines, and the time for which leaders go on without news.
const MARGIN_MS: u64 = 5 * 60_000;

/// Each change of the rules for streams is an entry in every shard, so they move in steps.
const STREAM_STEP_MS: u64 = 10 * 60_000;
/// Time in which a new process learns the positions.
const LEARNING_MS: u64 = 60_000;

/// Times are Unix ms.
pub(super) struct Hold {
    /// Position of each rule's slowest shard. A missing rule has copied nothing.
    pub(super) copied_ms: Arc<BTreeMap<u64, i64>>,
    /// Start of this node, or the last time at which a restore was unconfirmed.
    pub(super) started_ms: u64,
    pub(super) now_ms: u64,
}

impl Hold {
    /// Whether expiry should rest for a moment. Periods of streams also move back, so a guess would show expired lines.
    pub(super) fn is_learning(&self, tenant: &str, rules: &[KeepRule], streams: &RulesByTenant) -> bool {
        let is_unknown =
            |rule: &KeepRule| rule.logs.is_some() && self.copied_ms.get(&rule.id).is_none_or(|ms| *ms == 0);
        self.now_ms < self.started_ms + LEARNING_MS
            && rules.iter().any(is_unknown)
            && streams.get(tenant).or_else(|| streams.get("")).is_some_and(|own| !own.is_empty())
    }

    pub(super) fn apply(
        &self,
        tenant: &str,
        rules: &[KeepRule],
        ages: &mut RetentionPeriods,
        streams: &mut Arc<RulesByTenant>,
    ) {
        let with_logs = || rules.iter().filter(|rule| rule.logs.is_some());
        let (logs, traces) = (Signal::Logs as usize - 1, Signal::Traces as usize - 1);
        let mut own = ages.of(tenant);
        own[traces] = self.lengthen(own[traces], rules.iter());
        own[logs] = self.lengthen(own[logs], with_logs());
        if own != ages.of(tenant) {
            ages.tenants_ms.insert(tenant.to_owned(), own);
        }
        let Some(usual) = streams.get(tenant).or_else(|| streams.get("")).cloned() else { return };
        // Lines that had expired before the rules stay so.
        let oldest_ms =
            with_logs().map(|rule| self.now_ms.saturating_sub(rule.created_ms.unsigned_abs())).max().unwrap_or(0);
        let hold = |age: &StreamAge| {
            let more_ms = (self.lengthen(age.kept_ms, with_logs()) - age.kept_ms).min(oldest_ms);
            StreamAge { kept_ms: age.kept_ms + more_ms.next_multiple_of(STREAM_STEP_MS), ..age.clone() }
        };
        let held: StreamRules = usual.iter().map(hold).collect();
        if held != usual {
            Arc::make_mut(streams).insert(tenant.into(), held);
        }
    }

    /// A new rule and a new process have a day to catch up, however far behind they are. After that, data stay a day longer at most.
    fn lengthen<'r>(&self, kept_ms: u64, rules: impl Iterator<Item = &'r KeepRule>) -> u64 {
        let needed = rules.map(|rule| {
            let copied_ms = self.copied_ms.get(&rule.id).map_or(0, |ms| ms.unsigned_abs());
            let needed_ms = self.now_ms.saturating_sub(copied_ms) + MARGIN_MS;
            let is_new = self.now_ms < self.started_ms.max(rule.created_ms.unsigned_abs()) + DAY_MS;
            if is_new { needed_ms } else { needed_ms.min(kept_ms.saturating_add(DAY_MS)) }
        });
        if kept_ms == 0 { 0 } else { needed.fold(kept_ms, u64::max) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_rule_revives_no_stream_that_had_expired() {
        let now_ms = 1000 * HOUR_MS;
        let rules =
            [KeepRule { logs: Some("{}".into()), created_ms: (now_ms - HOUR_MS) as i64, ..KeepRule::default() }];
        let usual: StreamRules = [StreamAge { matchers: Vec::new(), kept_ms: DAY_MS }].into();
        let mut streams = Arc::new(RulesByTenant::from([("t".into(), usual)]));
        let hold = Hold { copied_ms: Arc::default(), started_ms: now_ms, now_ms };
        assert_eq!(["t", "other"].map(|tenant| hold.is_learning(tenant, &rules, &streams)), [true, false]);
        hold.apply("t", &rules, &mut RetentionPeriods::default(), &mut streams);
        assert_eq!(streams["t"][0].kept_ms, DAY_MS + HOUR_MS);
    }

    #[test]
    fn traces_lines_and_streams_are_held_for_up_to_a_day() {
        let now_ms = 1000 * HOUR_MS;
        // All in hours: the delay and the age of the process; the retentions of lines, traces and a stream.
        for (behind, running, logs, expected) in [
            (Some(1), 99, Some("{}"), [48, 72, 24]),
            (Some(30), 99, Some("{}"), [48, 72, 30]),
            (Some(80), 99, Some("{}"), [72, 80, 48]),
            (Some(80), 99, None, [48, 80, 24]),
            (None, 99, Some("{}"), [72, 96, 48]),
            (Some(500), 23, Some("{}"), [500, 500, 500]),
            (None, 0, Some("{}"), [1000, 1000, 1000]),
        ] {
            let copied = behind.map(|hours: u64| (0, (now_ms - hours * HOUR_MS) as i64));
            let hold = Hold {
                copied_ms: Arc::new(copied.into_iter().collect()),
                started_ms: now_ms - running * HOUR_MS,
                now_ms,
            };
            let all_ms = [0, 2 * DAY_MS, 3 * DAY_MS];
            let mut ages = RetentionPeriods { all_ms, ..RetentionPeriods::default() };
            let usual: StreamRules = [DAY_MS, 0].map(|kept_ms| StreamAge { matchers: Vec::new(), kept_ms }).into();
            let mut streams = Arc::new(RulesByTenant::from([("".into(), usual.clone())]));
            hold.apply(
                "t",
                &[KeepRule { logs: logs.map(str::to_owned), ..KeepRule::default() }],
                &mut ages,
                &mut streams,
            );
            let own = streams.get("t").unwrap_or(&usual);
            assert_eq!([ages.of("t")[1], ages.of("t")[2], own[0].kept_ms].map(|ms| ms / HOUR_MS), expected);
            assert_eq!((ages.of("other"), streams.get(""), own[1].kept_ms), (all_ms, Some(&usual), 0));
        }
    }
}
