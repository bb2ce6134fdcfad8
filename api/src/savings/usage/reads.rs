//! Gathers the reads of a tenant from all nodes and from its companion, and names the readers of some data.
use trine_protocol::text::plural::counted;
use trine_protocol::usage::Reader;
use trine_query::fragment::Language;
use trine_query::memory::Charge;
use trine_query::rules::group;
use trine_query::scatter::{Completeness, QueryContext};
use trine_query::stop::{Stop, off_thread};
use trine_query::usage::{LEVEL, METRIC, Selector, selectors};
use trine_query::{Result, logql, promql};
use trine_store::index::Matcher;
use trine_store::model::{Labels, Signal};

use super::matching::{Members, Tally, by_selector};
use super::measure::Asker;
use super::rows::{self, Names};
use super::sizes::Window;
use super::stored::{Loader, MERGED};
use super::{DAY_MS, answering, briefly, language_of, observes, tell, to_ns};
use crate::error::ApiError;
use crate::state::Api;
use crate::state::notes::Who;
use crate::state::notes::table::Table;

/// Time for which a read stands against a drop rule.
const RECENT_MS: i64 = 30 * DAY_MS;

/// All known reads of a tenant.
pub(super) struct Reads {
    pub(super) table: Table,
    pub(super) observed_ms: i64,
    /// Reasons why reads may be missing, besides missing shards.
    pub(super) doubts: Vec<String>,
    pub(super) completeness: Completeness,
    held: Charge,
}

impl Reads {
    pub(super) async fn gather(api: &Api, ctx: &QueryContext, within_ms: i64) -> Result<Self> {
        let since_ms = api.now_ms() - within_ms;
        let (mut loader, mut doubts) = (Loader::new(api, ctx, since_ms), Vec::new());
        // Memory comes first, because a node forgets a read only after it has stored it.
        let (node, tenant) = (api.clone(), ctx.tenant.clone());
        let mut sheets = vec![off_thread(ctx, move || Ok(tell(&node, &tenant))).await?];
        for (node, sheet) in api.usage().notes_of_others(&ctx.tenant).await {
            match sheet {
                Some(sheet) => sheets.push(sheet),
                None => {
                    doubts.push(format!("node {node} does not answer, so the reads of its last hour may be missing"))
                }
            }
        }
        loader.add(sheets).await?;
        if observes(api) {
            let mark = loader.mark().await?;
            loader.add_stored(mark, to_ns(api.now_ms() + DAY_MS)).await?;
        } else {
            doubts.push("reads are not stored before the upgrade is finalised; see `trine admin upgrade`".to_owned());
        }
        let Loader { table, completeness, held, .. } = loader;
        let (node, tenant) = (api.clone(), ctx.tenant.clone());
        let table = off_thread(ctx, move || Ok(with_new_rules(table, &node, &tenant))).await?;
        if table.overflow_ms > 0 {
            let days = counted((api.now_ms() - table.overflow_ms) / DAY_MS + 1, "day[s]");
            doubts.push(format!(
                "a table of selectors overflowed or was unreadable less than {days} ago, so readers may be missing"
            ));
        }
        // The runs of living nodes include tables that a missing shard may have, or that the size limit has deleted.
        let since_ms = since_ms.max(api.ingest().room_from_ms(Signal::Logs));
        let is_whole = completeness.whole() == completeness.shards.len();
        let observed_ms = if is_whole { table.observed_ms(since_ms, api.now_ms()) } else { 0 };
        Ok(Self { table, observed_ms, doubts, completeness, held })
    }
}

/// Adds the stored rules that have not been evaluated yet.
fn with_new_rules(mut table: Table, api: &Api, tenant: &str) -> Table {
    for language in [group::Language::PromQl, group::Language::LogQl] {
        for rule in api.rules().stored(tenant, language).into_values().flatten().flat_map(|group| group.rules) {
            for note in Who::rule(rule.name()).notes(tenant, language_of(language), &rule.expr, api.now_ms()) {
                if !table.has(&note) {
                    table.add(note, MERGED);
                }
            }
        }
    }
    table
}

/// The readers of some data.
pub(crate) struct Readers {
    /// Latest first.
    pub(crate) readers: Vec<Reader>,
    pub(crate) observed_ms: i64,
    /// Reasons why readers may be missing.
    pub(crate) doubts: Vec<String>,
}

/// Names those who may have read the series or lines of a selector within 30 days.
pub(crate) async fn readers(
    api: &Api,
    ctx: &QueryContext,
    language: Language,
    text: &str,
) -> std::result::Result<Readers, ApiError> {
    let wrong = || ApiError::BadRequest("the rule has no selector; write one such as {job=\"a\"}".to_owned());
    let data = selectors(language, text).into_iter().next().ok_or_else(wrong)?;
    // A missing shard is a doubt, and no error.
    let ctx = QueryContext { strict: false, ..ctx.clone() };
    let mut reads = Reads::gather(api, &ctx, RECENT_MS).await?;
    // A keep rule makes no line worth storing, so reports leave it out. But its traces would lose their lines.
    for rule in api.savings().of(&ctx.tenant).iter().flat_map(|own| &own.keep) {
        let (name, Some(query)) = (format!("{} of trine keep", rule.name), &rule.logs) else { continue };
        for note in Who::rule(&name).notes(&ctx.tenant, Language::LogQl, query, api.now_ms()) {
            reads.table.add(note, MERGED);
        }
    }
    let asker = Asker { scatter: &answering(api, &reads.completeness), ctx: &briefly(&ctx) };
    let window = (api.now_ms() - RECENT_MS, api.now_ms() + DAY_MS);
    let (stored, mut names) = (stored_labels(asker, &data, window).await, Names::new());
    if data.matchers.iter().any(|matcher| matcher.name == METRIC) {
        names = rows::names(asker, &reads.table.notes, window, &mut reads.held).await;
    }
    let (observed_ms, doubts) = (reads.observed_ms, [reads.doubts, reads.completeness.warnings()].concat());
    let (table, stop) = (reads.table, Stop::at(ctx.deadline));
    let readers = off_thread(&ctx, move || {
        let (members, mut tally) = (stored.as_deref().map(Members::new), Tally::default());
        for (matchers, notes) in by_selector(&table.notes, data.signal, |_| true) {
            stop.check()?;
            let is_meant = |name: &String| data.may_overlap(&[Matcher::equal(METRIC, name)]);
            let finds_name = names.get(&notes[0].matchers).is_none_or(|names| names.iter().any(is_meant));
            let has_rule = notes.iter().any(|note| note.kind == "rule");
            let finds = |read: &[Matcher]| {
                let Some(members) = &members else { return true };
                // An alert may wait for data that do not exist yet, and the streams of any reader may have expired.
                let awaits = has_rule && stored.as_ref().is_some_and(Vec::is_empty);
                awaits || !members.select(read).is_empty() || !members.of_services(read).is_empty()
            };
            if finds_name && may_read(matchers, &data, finds) {
                tally.add(&notes);
            }
        }
        Ok(tally.latest(usize::MAX))
    });
    Ok(Readers { readers: readers.await?, observed_ms, doubts })
}

/// Returns the streams or the metric names that a selector finds, if all are known.
async fn stored_labels(asker: Asker<'_>, data: &Selector, (start_ms, end_ms): Window) -> Option<Vec<Labels>> {
    let (Asker { scatter, ctx }, sets) = (asker, [without_level(&data.matchers)]);
    if data.signal == Signal::Logs {
        let found = logql::series(scatter, ctx, &sets, to_ns(start_ms), to_ns(end_ms)).await.ok()?;
        return found.completeness.warnings().is_empty().then_some(found.value);
    }
    let found = promql::label_values(scatter, ctx, METRIC, &sets, start_ms, end_ms, 0).await.ok()?;
    let names = found.completeness.warnings().is_empty().then_some(found.value)?;
    names.iter().map(|name| Labels::from_pairs([(METRIC, name.as_str())]).ok()).collect()
}

fn without_level(matchers: &[Matcher]) -> Vec<Matcher> {
    matchers.iter().filter(|matcher| matcher.name != LEVEL).cloned().collect()
}

/// Selectors of the same labels are compared with each other.
/// Those of different labels always overlap, so the stored data decide.
fn may_read(mut read: Vec<Matcher>, data: &Selector, finds_stored: impl Fn(&[Matcher]) -> bool) -> bool {
    if !data.may_overlap(&read) {
        return false;
    }
    let covers = |a: &[Matcher], b: &[Matcher]| b.iter().all(|b| b.name == LEVEL || a.iter().any(|a| a.name == b.name));
    let is_narrower = covers(&read, &data.matchers);
    read.retain(|matcher| if data.signal == Signal::Logs { matcher.name != LEVEL } else { matcher.name == METRIC });
    is_narrower || covers(&data.matchers, &read) || finds_stored(&read)
}
