//! Reads of a tenant together with the companion that has its kept traces and log lines.
//!
//! The tenant is asked first, and its shards tell the cut-offs under which they have answered. The companion is then asked
//! for the times before the latest of these. So a cut-off that moves leaves no gap. The answers overlap where cut-offs
//! differ: the engines merge equal spans, traces and names, and [`lines`] drops repeated lines.
mod lines;
mod question;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use trine_store::index::Matcher;

use self::lines::SeenLines;
use self::question::Question;
use crate::error::Result;
use crate::fragment::filter::Filter;
use crate::fragment::{Fragment, Language, cutoff};
use crate::scatter::{Item, QueryContext, Scatter};

/// Warnings by tenant and kind of data.
type Notes = BTreeMap<(Arc<str>, &'static str), String>;

/// The shards of a cluster with kept data, for one request.
#[derive(Clone)]
pub struct Kept {
    behind: Arc<dyn Scatter>,
    companions: BTreeMap<Arc<str>, Arc<str>>,
    /// Shared, so that an outer query has the warnings of its filters.
    notes: Arc<Mutex<Notes>>,
}

impl Kept {
    /// Adds the companions of some tenants to a scatter. Without any, it stays as it is.
    pub fn before(behind: Arc<dyn Scatter>, companions: BTreeMap<Arc<str>, Arc<str>>) -> Arc<dyn Scatter> {
        if companions.is_empty() {
            return behind;
        }
        Arc::new(Self { behind, companions, notes: Arc::default() })
    }

    fn companion_context(&self, ctx: &QueryContext) -> Option<QueryContext> {
        Some(QueryContext { tenant: self.companions.get(&ctx.tenant)?.clone(), ..ctx.clone() })
    }
}

impl Scatter for Kept {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        let Some(companion) = self.companion_context(ctx) else { return self.behind.scatter(ctx, fragment) };
        let Some(question) = Question::of(&fragment) else { return self.behind.scatter(ctx, fragment) };
        let items = match question.to_tenant(&ctx.memory) {
            Ok(fragment) => self.behind.scatter(ctx, fragment),
            Err(error) => return stream::iter([Err(error)]).boxed(),
        };
        let reading = Reading {
            kept: self.clone(),
            tenant: ctx.tenant.clone(),
            companion,
            lines: question.wants_lines().then(|| SeenLines::new(&ctx.memory)),
            question,
            items,
            is_at_companion: false,
            cutoff_ns: None,
            missing: Vec::new(),
        };
        stream::try_unfold(reading, Reading::step).boxed()
    }

    fn scatter_trace(&self, ctx: &QueryContext, id: &[u8; 16], fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        let own = self.behind.scatter_trace(ctx, id, fragment.clone());
        let Some(companion) = self.companion_context(ctx) else { return own };
        stream::select(own, self.behind.scatter_trace(&companion, id, fragment)).boxed()
    }

    fn splits_series(&self, matchers: &[Matcher]) -> bool {
        self.behind.splits_series(matchers)
    }

    fn without(&self, shards: &[u32]) -> Option<Arc<dyn Scatter>> {
        Some(Arc::new(Self { behind: self.behind.without(shards)?, ..self.clone() }))
    }

    fn has_filters(&self) -> bool {
        self.behind.has_filters()
    }

    fn check_filters(&self, first: &Filter) -> Result<()> {
        self.behind.check_filters(first)
    }
}

/// The answer to one fragment: the tenant's items, the companion's, and the warnings.
struct Reading {
    kept: Kept,
    tenant: Arc<str>,
    companion: QueryContext,
    question: Question,
    lines: Option<SeenLines>,
    items: BoxStream<'static, Result<Item>>,
    is_at_companion: bool,
    cutoff_ns: Option<i64>,
    /// Shards that did not answer for the tenant. The query does not wait for them again.
    missing: Vec<u32>,
}

impl Reading {
    async fn step(mut self) -> Result<Option<(Item, Self)>> {
        loop {
            let next = self.items.next().await.transpose()?;
            match next {
                Some(Item::Frame(frame)) => {
                    if let Some(frame) = self.pass(frame)? {
                        return Ok(Some((Item::Frame(frame), self)));
                    }
                }
                Some(Item::ShardDone(answer)) => {
                    self.missing.extend((answer.replica == 0 && answer.error.is_some()).then_some(answer.shard));
                    return Ok(Some((Item::ShardDone(answer), self)));
                }
                Some(note @ Item::Note(_)) => return Ok(Some((note, self))),
                None if self.is_at_companion => return Ok(None),
                None => self.turn_to_companion()?,
            }
        }
    }

    /// Returns a frame as the engine gets it.
    fn pass(&mut self, frame: Bytes) -> Result<Option<Bytes>> {
        if let Some(cutoff_ns) = cutoff::decode(&frame) {
            self.cutoff_ns = self.cutoff_ns.max(Some(cutoff_ns));
            return Ok(None);
        }
        match &mut self.lines {
            Some(lines) if self.is_at_companion => lines.drop_from(frame).map(Some),
            Some(lines) => lines.note(&frame).map(|()| Some(frame)),
            None => Ok(Some(frame)),
        }
    }

    fn turn_to_companion(&mut self) -> Result<()> {
        self.is_at_companion = true;
        let mut items = stream::empty().boxed();
        if let Some(cutoff_ns) = self.cutoff_ns {
            let fragment = self.question.to_companion(cutoff_ns, &self.companion.memory)?;
            let fewer = if self.missing.is_empty() { None } else { self.kept.behind.without(&self.missing) };
            items = fewer.as_ref().unwrap_or(&self.kept.behind).scatter(&self.companion, fragment);
        }
        self.items = items.chain(stream::iter(self.notes())).boxed();
        Ok(())
    }

    /// The warnings of the request so far, with that of this fragment.
    fn notes(&self) -> Vec<Result<Item>> {
        let mut notes = self.kept.notes.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cutoff_ns) = self.cutoff_ns.filter(|_| !self.question.wants_names()) {
            let noun = if self.question.language() == Language::LogQl { "log lines" } else { "traces" };
            let (tenant, time) =
                (&self.tenant, jiff::Timestamp::from_second(cutoff_ns / 1_000_000_000).unwrap_or_default());
            let text = format!(
                "{noun} of tenant {tenant} before {time} may have expired; of the expired ones, this answer uses only those that were kept"
            );
            notes.entry((tenant.clone(), noun)).or_insert(text);
        }
        notes.values().map(|note| Ok(Item::Note(note.clone()))).collect()
    }
}
