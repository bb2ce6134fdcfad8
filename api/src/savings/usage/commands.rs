//! The commands that rows offer. Stored names enter a command only here, quoted for a shell.
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use serde_json::{Value, json};
use trine_protocol::tenant::TENANT_OWN;
use trine_protocol::usage::UsageRow;
use trine_query::drop_rules::TenantDrops;
use trine_query::usage::{METRIC, SERVICE};
use trine_query::{logql, promql};
use trine_store::index::Matcher;
use trine_store::model::Signal;
use trine_store::model::labels::is_label_name;
use xxhash_rust::xxh3::xxh3_64;

use super::makers::Makers;
use super::measure::{Asker, Subject};
use super::sizes::Window;
use super::{DAY_MS, briefly};
use crate::state::Api;
use crate::state::notes::table::Note;

const NAME_BYTES_MAX: usize = 40;
/// Longest retention that is offered for a stream.
const DAYS_MAX: i64 = 7;
/// Longest value of `logs.retention_stream` that a command repeats.
const RULES_BYTES_MAX: usize = 2 << 10;
/// Rows whose labels are counted, and the fewest values of a label that is worth a demotion.
const DEMOTIONS_MAX: usize = 20;
const VALUES_MIN: usize = 100;
/// Labels that tell sources or buckets apart.
const NEEDED: [&str; 6] = ["instance", "job", "pod", "node", "le", "quantile"];

#[derive(Clone)]
pub(super) struct Offers {
    tenant_flag: String,
    /// Whether the tenant is that of the nodes' own telemetry.
    is_own: bool,
    makers: Makers,
    drops: Option<Arc<TenantDrops>>,
    /// Names of the active drop rules for lines, by their queries in the usual spelling.
    line_rules: HashMap<String, String>,
    /// Labels that no demotion is offered for: [`NEEDED`], and those that readers select by.
    needed: HashSet<String>,
    /// The tenant's rules for streams, which a new value must repeat, and a shorter retention in days.
    streams: Option<(Vec<Value>, i64)>,
}

impl Offers {
    pub(super) fn new(api: &Api, tenant: &str, notes: &[Note], makers: Makers) -> Self {
        let (rules, kept_ms) = match api.ingest().log_policy(tenant).and_then(|policy| policy.stream_retention) {
            Some((rules, kept_ms)) => (rules, i64::try_from(kept_ms).unwrap_or(0)),
            None => ("[]".to_owned(), api.retention_ms(tenant, Signal::Logs)),
        };
        let days = if kept_ms == 0 { DAYS_MAX } else { DAYS_MAX.min(kept_ms / DAY_MS / 2) };
        let known =
            serde_json::from_str::<Vec<Value>>(&rules).ok().filter(|_| days > 0 && rules.len() <= RULES_BYTES_MAX);
        let terms = notes.iter().filter(|note| note.signal == Signal::Metrics as u8).flat_map(|note| &note.matchers);
        let needed = terms.map(|term| term.0.as_str()).chain(NEEDED).map(str::to_owned).collect();
        let drops = api.ingest().drops(tenant);
        let active =
            drops.iter().flat_map(|drops| drops.with_matchers(Signal::Logs)).filter(|(rule, _)| rule.is_active());
        let line_rules =
            active.filter_map(|(rule, _)| Some((usual_spelling(&rule.selector)?, rule.name.clone()))).collect();
        Self {
            needed,
            makers,
            drops,
            line_rules,
            is_own: tenant == TENANT_OWN,
            tenant_flag: format!("--tenant={}", word(tenant)),
            streams: known.map(|rules| (rules, days)),
        }
    }

    /// Returns a command and its effect.
    pub(super) fn of(&self, subject: &Subject, is_read: bool) -> (String, String) {
        if self.is_own {
            let effect =
                "It only shows the settings. Drop rules spare the nodes' own telemetry, so shorten its retention.";
            return ("trine admin settings".to_owned(), effect.to_owned());
        }
        if let Subject::Metric(metric) = subject
            && let Some((command, effect)) = self.makers.offer(metric)
        {
            return (format!("trine {command} {}", self.tenant_flag), effect);
        }
        if let Some(rule) = self.rule_for(subject) {
            let effect = format!("It only lists the rules. The drop rule {rule} already applies to this row.");
            return (format!("trine drop list {}", self.tenant_flag), effect);
        }
        let (name, query) = (rule_name(subject), word(&subject.query()));
        let (command, effect) = match subject {
            Subject::Metric(_) => (format!("drop add {name} --metrics {query}"), "drops new samples of this metric"),
            Subject::Lines { selector, .. } if is_read => match self.shorter_retention(selector) {
                Some(offer) => return offer,
                None => (format!("drop add {name} --logs {query} --keep 10%"), "keeps a tenth of such new lines"),
            },
            Subject::Lines { .. } => (format!("drop add {name} --logs {query}"), "drops such new lines"),
            Subject::Spans { .. } => (
                format!("keep add {name} --traces {}", word(&format!("{} && {{ status = error }}", subject.query()))),
                "keeps the failed traces of this operation. A shorter retention.traces then frees all other traces",
            ),
        };
        self.dry_run(&command, effect)
    }

    /// Names an active drop rule for all series of a metric, or with the query or the selector of a row of logs.
    fn rule_for(&self, subject: &Subject) -> Option<&String> {
        let drops = self.drops.as_ref()?;
        match subject {
            Subject::Metric(name) => drops.with_matchers(Signal::Metrics).find_map(|(rule, matchers)| {
                let has_all = matchers.iter().all(|one| one.name == METRIC && one.matches(name));
                (has_all && rule.is_active()).then_some(&rule.name)
            }),
            Subject::Lines { selector, .. } => {
                [&subject.query(), selector].into_iter().find_map(|query| self.line_rules.get(&usual_spelling(query)?))
            }
            Subject::Spans { .. } => None,
        }
    }

    fn dry_run(&self, command: &str, effect: &str) -> (String, String) {
        (format!("trine {command} --dry-run {}", self.tenant_flag), format!("Without --dry-run, it {effect}."))
    }

    /// The new rule has the lowest priority, so it shortens nothing that another rule keeps on purpose.
    fn shorter_retention(&self, selector: &str) -> Option<(String, String)> {
        let (mut rules, days) = self.streams.clone()?;
        if rules.iter().any(|rule| rule["selector"] == selector) {
            return None;
        }
        let lowest = rules.iter().map(|rule| rule["priority"].as_i64().unwrap_or(0)).min();
        let priority = lowest.map_or(0, |lowest| lowest.saturating_sub(1));
        rules.push(json!({"selector": selector, "period": format!("{days}d"), "priority": priority}));
        let setting = word(&format!("logs.retention_stream={}", Value::Array(rules)));
        let effect = format!("It deletes the lines of these streams after {days}d, at all levels, stored ones too.");
        Some((format!("trine admin limits set {setting} {}", self.tenant_flag), effect))
    }

    /// Offers a demotion for the largest metrics that have readers and a label with many values.
    pub(super) async fn add_demotions(&self, asker: Asker<'_>, window: Window, rows: &mut [UsageRow]) {
        let ctx = briefly(asker.ctx);
        let read: Vec<&mut UsageRow> = rows
            .iter_mut()
            .filter(|row| row.signal == Signal::Metrics.as_str() && !row.readers.is_empty() && is_label_name(&row.what))
            .filter(|row| !self.is_own && self.makers.offer(&row.what).is_none())
            .filter(|row| self.rule_for(&Subject::Metric(row.what.clone())).is_none())
            .take(DEMOTIONS_MAX)
            .collect();
        for row in read {
            let matchers = [Matcher::equal(METRIC, &row.what)];
            let Ok(census) = promql::census(asker.scatter, &ctx, &matchers, window, &[]).await else { return };
            let labels = census.labels.iter().filter(|(name, _)| is_label_name(name) && !self.needed.contains(*name));
            if let Some((count @ VALUES_MIN.., label)) = labels.map(|(name, values)| (values.len(), name)).max() {
                let effect = format!("removes {label} ({count} values) from new samples, so no query can group by it");
                (row.command, row.effect) = self.dry_run(&format!("admin demotions add {} {label}", row.what), &effect);
            }
        }
    }
}

fn usual_spelling(query: &str) -> Option<String> {
    Some(logql::parse(query).ok()?.to_string())
}

/// The words of a row, and a hash that tells similar rows apart.
fn rule_name(subject: &Subject) -> String {
    let text = subject.words().replace(SERVICE, "").replace("} level", "").to_ascii_lowercase();
    let words: Vec<_> = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let mut name = if words.is_empty() { "rule".to_owned() } else { words.join("-") };
    name.truncate(NAME_BYTES_MAX);
    format!("{}-{:04x}", name.trim_end_matches('-'), xxh3_64(subject.query().as_bytes()) as u16)
}

/// Makes one word of a POSIX shell.
fn word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
