//! One copy: runs the fragments for traces and lines, and writes their parts.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::time::{Instant, sleep};
use trine_query::fragment::FragmentLimits;
use trine_query::keep::{Copied, Found, Frame, LinesAsk, Rule, Target, TracesAsk};
use trine_query::logql::local::kept_lines_fragment;
use trine_query::memory::Exceeded;
use trine_query::savings::KeepRule;
use trine_query::scatter::{Item, QueryContext, Restrictions, Scatter};
use trine_query::traceql::keep_fragment;
use trine_query::{Error, Result};
use trine_raft::Readers;
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;
use trine_store::part::PartHead;

use super::Copier;
use super::window::{next_stretch, ns, with_margin};
use crate::backup::time_text;
use crate::deletion::copies::CopyGuard;
use crate::deletion::lease;
use crate::error::WriteError;
use crate::error::wire_text::Refusal;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::ingest::router::Haste;
use crate::scatter::{Asked, Reply};

/// Time limits for a window, and for one stretch of its lines.
const WINDOW_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const STRETCH_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// Lengths of a stretch of lines. One that is too large for a query is halved.
const STRETCH_NS_MAX: i64 = 3600 * 1_000_000_000;
const STRETCH_NS_MIN: i64 = 10 * 1_000_000_000;
/// Traces whose lines are searched together. A filter takes twice as many.
const TRACES_MAX: u64 = 50_000;
/// Memory of a query for each such trace, with room for the search itself.
const TRACE_BYTES: u64 = 1024;
/// Bytes of one write.
const WRITE_BYTES: usize = 512 << 10;
/// Tries of a write while a shard has no memory for it, or knows more deletions.
const BUSY_TRIES: u32 = 10;
/// Time by which the clock behind a cut-off may be ahead of this one.
const CLOCKS_APART_MS: u64 = 60_000;

/// The data that a copy may leave out.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Leniency {
    /// Traces and lines that no query can hold.
    pub(super) size: bool,
    pub(super) damage: bool,
}

pub(super) fn is_too_large(error: &Error) -> bool {
    matches!(error, Error::Limit { .. } | Error::Memory(Exceeded::Query { .. }))
}

/// A failure that may pass.
pub(super) fn passing(reason: impl ToString) -> Error {
    Error::Overloaded { reason: reason.to_string() }
}

impl Copier {
    /// Copies one trace, and its lines among those of some queries.
    pub(crate) async fn copy_trace(&self, ctx: &QueryContext, id: [u8; 16], with_logs: &[String]) -> Result<Copied> {
        if self.context.meta().level < Level::THIRD {
            return Err(Error::Execution { message: Refusal::NeedsLevel { level: Level::THIRD.number() }.to_string() });
        }
        let mut job = Job::new(self, QueryContext { strict: true, ..ctx.clone() });
        job.logs = with_logs.iter().map(|query| (query.clone(), u32::MAX)).collect();
        // A client must not find a deleted trace.
        let target = Some(Target { cancellable: Vec::new(), ..job.target.clone() });
        let fragment = keep_fragment(TracesAsk { target, id: id.to_vec(), ..TracesAsk::default() });
        let items = self.scatter.scatter_trace(&job.ctx, &id, fragment.clone());
        job.take_all(items).await?;
        if job.found.is_empty() && !with_logs.is_empty() {
            // Lines may outlive their trace. Its copy still has the times at which to look for them.
            let companion = QueryContext { tenant: job.target.tenant.as_str().into(), ..job.ctx.clone() };
            job.take_all(self.scatter.scatter_trace(&companion, &id, fragment)).await?;
        }
        job.finish().await?;
        if job.cutoff_ns.is_some() {
            let message = "the trace or its lines are older than retention.kept, or than a size limit or an earlier retention allows";
            return Err(Error::Execution { message: message.to_owned() });
        }
        Ok(job.copied)
    }

    /// Copies a half-open window of some shards that this node leads. Returns the words for data that it has left out.
    pub(super) async fn copy_window(
        &self,
        tenant: &Arc<str>,
        (rules, shards): (&[KeepRule], &[u32]),
        (from_ms, until_ms): (i64, i64),
        leniency: Leniency,
    ) -> Result<Option<String>> {
        let (deadline, memory) = ((Instant::now() + WINDOW_TIMEOUT).into_std(), self.context.budget.queries.account());
        let traces_max = TRACES_MAX.min(memory.bytes_max() / TRACE_BYTES) as usize;
        let limits = FragmentLimits::new(u64::MAX, deadline, self.context.budget.queries.account());
        // An answer of another node does not tell damage from an outage of its bucket.
        let strict = !leniency.damage || self.context.meta().tier.is_enabled || self.context.cold.is_used();
        let slots = self.context.query_slots.clone();
        let mut job = Job::new(
            self,
            QueryContext { strict, slots, ..QueryContext::new(tenant.clone(), Restrictions::NONE, deadline, memory) },
        );
        job.leniency = leniency;
        let target = Some(job.target.clone());
        let mut ask = TracesAsk {
            target,
            start_ns: ns(from_ms),
            end_ns: ns(until_ms),
            is_lenient: leniency.size,
            ..TracesAsk::default()
        };
        for (bit, rule) in rules.iter().enumerate() {
            ask.rules.push(Rule { query: rule.traces.clone(), share_ppm: rule.share_ppm });
            if let Some(query) = &rule.logs {
                *job.logs.entry(query.clone()).or_default() |= 1 << bit;
            }
        }
        let asked = Asked {
            shards: shards.to_vec(),
            points: Vec::new(),
            with_votes: false,
            readers: Readers::Leaders,
            accept_incomplete: leniency.damage,
        };
        let mut replies = self.scatter.in_background().local(keep_fragment(ask), tenant.clone(), asked, limits);
        while let Some(reply) = replies.next().await {
            match reply? {
                Reply::Votes(_) => {}
                Reply::Frame(frame) => job.take(frame).await?,
                Reply::Done { incomplete, .. } => job.tolerate(incomplete)?,
                Reply::Damage { reason, .. } => return Err(passing(reason)),
                Reply::NotLeader { shard, .. } => {
                    return Err(passing(format!("shard {shard} has no confirmed leader")));
                }
            }
            if job.found.len() >= traces_max {
                job.copy_lines().await?;
            }
        }
        job.finish().await?;
        let early = job.cutoff_ns.filter(|cutoff_ns| self.is_within_retention(&job.target.tenant, *cutoff_ns));
        let refused = early.map(|cutoff_ns| {
            let time = time_text((cutoff_ns / ns(1)).unsigned_abs());
            format!("copies before {time} were refused, because of a size limit or an earlier retention")
        });
        Ok(job.left_out.or(refused))
    }

    fn is_within_retention(&self, companion: &str, time_ns: i64) -> bool {
        let ages = self.context.meta().settings.as_ref().map(|table| table.rows.ages()).unwrap_or_default();
        time_ns > ages.cutoffs(Signal::Traces, unix_ms() + CLOCKS_APART_MS).of(companion)
    }
}

struct Job<'a> {
    copier: &'a Copier,
    ctx: QueryContext,
    guard: CopyGuard,
    leniency: Leniency,
    target: Target,
    /// The queries for lines, each with the bits of its rules.
    logs: BTreeMap<String, u32>,
    /// Traces whose lines are not copied yet.
    found: Vec<Found>,
    /// Parts that are not written yet.
    parts: Vec<(u32, Bytes)>,
    copied: Copied,
    left_out: Option<String>,
    /// The latest cut-off by which a shard has refused copies.
    cutoff_ns: Option<i64>,
}

impl<'a> Job<'a> {
    fn new(copier: &'a Copier, ctx: QueryContext) -> Self {
        let guard = CopyGuard::new(&copier.context, &ctx.tenant);
        let target = Target {
            tenant: Companion::Kept.of(&ctx.tenant),
            shards: copier.context.meta().shards.len() as u32,
            cancellable: guard.cancellable().to_vec(),
        };
        let (logs, found, parts, copied) = Default::default();
        Self {
            copier,
            ctx,
            guard,
            target,
            logs,
            found,
            parts,
            copied,
            left_out: None,
            cutoff_ns: None,
            leniency: Leniency::default(),
        }
    }

    async fn finish(&mut self) -> Result<()> {
        self.copy_lines().await?;
        self.write().await
    }

    /// Fails for data that an answer lacks, unless it may stay away for good.
    fn tolerate(&mut self, missing: Option<String>) -> Result<()> {
        let Some(missing) = missing else { return Ok(()) };
        if !self.leniency.damage || !self.copier.context.cold.outages().is_empty() {
            return Err(passing(missing));
        }
        self.left_out = Some(missing);
        Ok(())
    }

    async fn take_all(&mut self, mut items: BoxStream<'static, Result<Item>>) -> Result<()> {
        while let Some(item) = items.next().await {
            match item? {
                Item::Frame(frame) => self.take(frame).await?,
                Item::ShardDone(answer) if answer.replica == 0 => return Err(Error::ShardMissing(answer.into())),
                Item::ShardDone(answer) => self.tolerate(answer.account())?,
                Item::Note(_) => {}
            }
        }
        Ok(())
    }

    async fn take(&mut self, frame: Bytes) -> Result<()> {
        let Frame { part, found, left_out, .. } = Frame::read(frame)?;
        if part.is_empty() {
            if left_out > 0 {
                self.left_out = Some(format!("{left_out} traces exceed the memory of a query"));
            }
            return Ok(());
        }
        let head = PartHead::decode(&part).map_err(passing)?;
        let count = if head.signal == Signal::Logs { &mut self.copied.lines } else { &mut self.copied.spans };
        *count += u64::from(head.facts_count);
        self.copied.traces += found.len() as u64;
        self.found.extend(found);
        self.parts.extend(self.copier.router.place_rows(&part).map_err(passing)?);
        let bytes: usize = self.parts.iter().map(|(_, part)| part.len()).sum();
        if bytes >= WRITE_BYTES { self.write().await } else { Ok(()) }
    }

    async fn copy_lines(&mut self) -> Result<()> {
        let found = std::mem::take(&mut self.found);
        let _held = self.ctx.memory.charge(4 * size_of_val(&found[..]) as u64)?;
        for (query, rules) in self.logs.clone() {
            let traces: Vec<Found> =
                found.iter().filter(|trace| trace.rules & rules != 0).copied().flat_map(with_margin).collect();
            let (mut from_ns, mut length_ns) = (i64::MIN, STRETCH_NS_MAX);
            while let Some(((start_ns, end_ns), inside)) = next_stretch(&traces, from_ns, length_ns) {
                let ask = LinesAsk { target: self.target.clone(), query: query.clone(), start_ns, end_ns };
                let deadline = self.ctx.deadline.min((Instant::now() + STRETCH_TIMEOUT).into_std());
                let ctx = QueryContext { deadline, ..self.ctx.clone() };
                let items = self.copier.scatter.scatter(&ctx, kept_lines_fragment(ask, &inside, &ctx.memory)?);
                match self.take_all(items).await {
                    Ok(()) => from_ns = end_ns,
                    Err(Error::Limit { .. } | Error::Timeout | Error::Memory(_))
                        if end_ns - start_ns > STRETCH_NS_MIN =>
                    {
                        length_ns = (end_ns - start_ns) / 2;
                    }
                    Err(error) if self.leniency.size && is_too_large(&error) => {
                        (from_ns, self.left_out) = (end_ns, Some(format!("log lines: {error}")));
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// The facts count as received by this node. Without parts, it only asks the guard.
    async fn write(&mut self) -> Result<()> {
        let Copier { context, router, ledger, .. } = self.copier;
        let parts = std::mem::take(&mut self.parts);
        if parts.is_empty() {
            return self.guard.check(context).map_err(passing);
        }
        #[cfg(debug_assertions)]
        let bugs = context.virtual_host.as_ref().map(|host| host.bugs()).unwrap_or_default();
        let mut tries = 1;
        loop {
            // This comes before the guard's check, which thus covers all the changes that it counts.
            let router = router.for_copies(lease::known_changes(context));
            let write = async {
                #[cfg(debug_assertions)]
                bugs.pass("copy-write").await;
                let on_their_way = ledger.intake.begin(parts.iter().map(|(_, part)| part));
                let outcomes = router.write(parts.clone(), Haste::AtOnce).await?;
                on_their_way.acknowledge(&outcomes);
                #[cfg(debug_assertions)]
                bugs.pass("copy-written").await;
                Ok::<_, WriteError>(outcomes)
            };
            let written = self.guard.write(context, write).await.map_err(passing)?;
            match written {
                Ok(outcomes) if outcomes.iter().all(|outcome| outcome.over_limit.is_none()) => {
                    let cutoffs = outcomes.iter().filter_map(|outcome| Some(outcome.expired.as_ref()?.cutoff));
                    self.cutoff_ns = self.cutoff_ns.max(cutoffs.max());
                    return Ok(());
                }
                Ok(_) => return Err(passing("a shard has no room for the streams of the copies")),
                Err(WriteError::Busy { retry_after, .. }) if tries < BUSY_TRIES => sleep(retry_after).await,
                Err(error) => return Err(passing(error)),
            }
            tries += 1;
        }
    }
}
