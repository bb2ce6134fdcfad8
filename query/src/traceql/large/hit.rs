//! Searches a large trace, and keeps only the spans that the answer shows.
use trine_store::model::Value;

use super::LargeTrace;
use super::listing::Listing;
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
    /// Weight of the hits so far.
    pub(crate) taken_bytes: u64,
}

impl Question<'_> {
    fn spans_per_set(&self) -> usize {
        usize::try_from(self.bounds.spans_per_set).ok().filter(|count| *count > 0).unwrap_or(usize::MAX)
    }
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
        let mut listing = Listing::new(&self.limits.memory, question.taken_bytes);
        listing.begin(SpanSetHit::default())?;
        let keep_earliest = |listing: &mut Listing, spans_max: usize| {
            listing.sets[0].spans.sort_by(|a, b| a.start_ns.cmp(&b.start_ns).then_with(|| a.span_id.cmp(&b.span_id)));
            listing.trim(spans_max)
        };
        let mut spans_max = question.spans_per_set();
        let mut overlaps = false;
        self.each_batch(question.plan, reader, &mut |batch, matches| {
            overlaps = overlaps || self.overlaps(batch, question.bounds);
            if matches.is_empty() {
                return Ok(());
            }
            listing.sets[0].matched = listing.sets[0].matched.saturating_add(matches.len() as u32);
            for position in matches {
                listing.push(question.plan.span(At::new(batch, position))?)?;
            }
            if listing.is_full() || listing.sets[0].spans.len() / 2 > spans_max {
                spans_max = keep_earliest(&mut listing, spans_max)?;
            }
            Ok(())
        })?;
        keep_earliest(&mut listing, spans_max)?;
        if !overlaps || listing.sets.is_empty() {
            return Ok(Verdict::Miss);
        }
        // A test for the root needs no tree, but it also shows the parent's number of other spans. Only the tree has that one.
        let needs_tree = |attr: &(String, Value)| attr.0 == "nestedSetParent" && matches!(attr.1, Value::Int(0..));
        let spans = &mut listing.sets[0].spans;
        if spans.iter().flat_map(|span| &span.attrs).any(needs_tree) {
            if let Some(verdict) = if_it_fits(self.search_packed(question, reader))? {
                return Ok(verdict);
            }
            spans.iter_mut().for_each(|span| span.attrs.retain(|attr| !needs_tree(attr)));
        }
        Ok(self.hit(listing.sets, listing.is_shortened))
    }

    fn search_packed(&self, question: &Question<'_>, reader: &mut SpanReader) -> Result<Verdict> {
        let (trace, _held) = self.pack(question.plan, reader)?;
        if !self.overlaps(&trace, question.bounds) {
            return Ok(Verdict::Miss);
        }
        let mut listing = Listing::new(&self.limits.memory, question.taken_bytes);
        'sets: for group in question.plan.groups(&trace)? {
            let matched = u32::try_from(group.spans.len()).unwrap_or(u32::MAX);
            let spans = Vec::with_capacity(1);
            listing.begin(SpanSetHit { spans, matched, attrs: group.attrs })?;
            for position in group.spans.into_iter().take(question.spans_per_set()) {
                trace.check(position)?;
                listing.push(question.plan.span(At::new(&trace, position))?)?;
                if listing.is_full() {
                    listing.trim(usize::MAX)?;
                }
                if listing.is_shortened {
                    break 'sets;
                }
            }
        }
        Ok(if listing.sets.is_empty() { Verdict::Miss } else { self.hit(listing.sets, listing.is_shortened) })
    }

    fn overlaps(&self, spans: &Trace, bounds: Bounds) -> bool {
        spans.overlaps(bounds.start_ns, bounds.end_ns, self.limits.now_ns)
    }

    fn hit(&self, mut span_sets: Vec<SpanSetHit>, is_shortened: bool) -> Verdict {
        // A hit is charged by its length.
        span_sets.iter_mut().for_each(|set| set.spans.shrink_to_fit());
        span_sets.shrink_to_fit();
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
