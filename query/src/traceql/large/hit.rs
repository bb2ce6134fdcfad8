//! Searches a large trace, and keeps only the spans that the answer shows.
use trine_store::rows::joined_spans_max;

use super::LargeTrace;
use crate::error::Result;
use crate::traceql::eval::Plan;
use crate::traceql::eval::lookup::At;
use crate::traceql::fragment::Bounds;
use crate::traceql::legacy::TagMatch;
use crate::traceql::model::{ROOT_MISSING, SpanSetHit, TraceHit};
use crate::traceql::source::{SpanReader, if_it_fits};
use crate::traceql::trace::Trace;

/// A search.
pub(crate) struct Question<'a> {
    pub(crate) plan: &'a Plan,
    /// With tags, the plan only names the columns.
    pub(crate) tags: Option<&'a TagMatch>,
    pub(crate) bounds: Bounds,
    /// Whether the plan needs neither the tree nor groups of spans.
    pub(crate) is_by_span: bool,
}

pub(crate) enum Verdict {
    Miss,
    /// A shortened hit lists fewer spans than the search has asked for.
    Hit {
        hit: TraceHit,
        is_shortened: bool,
    },
    TooLarge,
}

impl LargeTrace<'_> {
    pub(crate) fn search(&self, question: &Question<'_>, reader: &mut SpanReader) -> Result<Verdict> {
        let verdict = match question.tags {
            Some(tags) => self.search_tags(question, tags.clone(), reader),
            None if question.is_by_span => self.search_by_span(question, reader),
            None => self.search_packed(question, reader),
        };
        Ok(if_it_fits(verdict)?.unwrap_or(Verdict::TooLarge))
    }

    fn search_tags(&self, question: &Question<'_>, mut missing: TagMatch, reader: &mut SpanReader) -> Result<Verdict> {
        if !missing.allows(self.end_ns.saturating_sub(self.size.first_ns)) {
            return Ok(Verdict::Miss);
        }
        let mut overlaps = false;
        self.each_batch(question.plan, reader, &mut |batch, _| {
            overlaps = overlaps || self.overlaps(batch, question.bounds);
            missing.remove_found(batch);
            Ok(())
        })?;
        Ok(if overlaps && missing.tags.is_empty() { self.hit(Vec::new(), false) } else { Verdict::Miss })
    }

    fn search_by_span(&self, question: &Question<'_>, reader: &mut SpanReader) -> Result<Verdict> {
        let wanted = if question.bounds.spans_per_set == 0 { u64::MAX } else { question.bounds.spans_per_set };
        let listed_max = wanted.min(joined_spans_max(&self.limits.memory) as u64) as usize;
        let mut set = SpanSetHit::default();
        let mut held = self.limits.memory.open();
        let mut overlaps = false;
        self.each_batch(question.plan, reader, &mut |batch, mut matches| {
            overlaps = overlaps || self.overlaps(batch, question.bounds);
            set.matched = set.matched.saturating_add(matches.len() as u32);
            if let Some(last) = set.spans.get(listed_max - 1) {
                matches
                    .retain(|at| (batch.span_start_ns(*at), batch.span_id(*at)) < (last.start_ns, &last.span_id[..]));
            }
            if matches.is_empty() {
                return Ok(());
            }
            for position in matches {
                set.spans.push(question.plan.span(At::new(batch, position))?);
            }
            set.spans.sort_by(|a, b| a.start_ns.cmp(&b.start_ns).then_with(|| a.span_id.cmp(&b.span_id)));
            set.spans.truncate(listed_max);
            Ok(held.set(set.weight())?)
        })?;
        let is_shortened = wanted.min(set.matched.into()) > listed_max as u64;
        Ok(if overlaps && set.matched > 0 { self.hit(vec![set], is_shortened) } else { Verdict::Miss })
    }

    fn search_packed(&self, question: &Question<'_>, reader: &mut SpanReader) -> Result<Verdict> {
        let (trace, _held) = self.pack(question.plan, reader)?;
        if !self.overlaps(&trace, question.bounds) {
            return Ok(Verdict::Miss);
        }
        let spans_per_set = usize::try_from(question.bounds.spans_per_set).unwrap_or(usize::MAX);
        let (sets, is_shortened) =
            question.plan.first_sets(&trace, spans_per_set, joined_spans_max(&self.limits.memory))?;
        Ok(if sets.is_empty() { Verdict::Miss } else { self.hit(sets, is_shortened) })
    }

    fn overlaps(&self, spans: &Trace, bounds: Bounds) -> bool {
        spans.overlaps(bounds.start_ns, bounds.end_ns, self.limits.now_ns)
    }

    fn hit(&self, span_sets: Vec<SpanSetHit>, is_shortened: bool) -> Verdict {
        let hit = TraceHit {
            trace_id: self.pieces.id,
            root_service: self.root.as_ref().map_or(ROOT_MISSING, |root| root.stream.service_name()).to_owned(),
            root_name: self.root.as_ref().map_or("", |root| root.name()).to_owned(),
            start_ns: self.size.first_ns,
            duration_ms: self.end_ns.saturating_sub(self.size.first_ns).unsigned_abs() / 1_000_000,
            span_sets,
            service_stats: self.services.iter().map(|(name, stats)| (name.clone(), *stats)).collect(),
        };
        Verdict::Hit { hit, is_shortened }
    }
}
