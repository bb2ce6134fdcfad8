//! The condition of a filter `{ … }` on one span.
//!
//! All that it says about events must hold for one event of the span, and likewise for links. A span without events fulfils
//! no comparison of an event's field, `= nil` included.
use super::expr::Expr;
use super::lookup::{At, Chosen};
use crate::error::{Error, Result};
use crate::traceql::ast::{BinaryOp, FieldExpr};
use crate::traceql::eval::pipeline::needs_of;
use crate::traceql::trace::Needs;

/// Most pairs of an event and a link of one span that a condition on both may have to try.
const PAIRS_MAX: usize = 1 << 16;

/// Alternatives of parts that must all hold. Each part has an event and a link of its own, so parts that speak of events are
/// one part, and so are those that speak of links.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    alternatives: Vec<Vec<Part>>,
}

#[derive(Clone, Debug)]
struct Part {
    expr: Expr,
    /// Events, links or both: the scopes that `expr` reads.
    needs: Needs,
}

impl Condition {
    /// [`crate::Error::Parse`] for a regex that does not compile.
    pub(crate) fn compile(expr: &FieldExpr) -> Result<Self> {
        let alternatives = operands(expr, BinaryOp::Or).into_iter().map(parts).collect::<Result<_>>()?;
        Ok(Self { alternatives })
    }

    /// Whether the span fulfils the condition. Only division of integers by zero fails.
    pub(crate) fn holds(&self, at: At<'_>) -> Result<bool> {
        Ok(self.fulfilled(at, Prefer::Last)?.is_some())
    }

    /// The span with an event and a link that fulfil the condition, as far as it speaks of them; `None` when the span
    /// does not fulfil it.
    fn fulfilled<'a>(&self, at: At<'a>, prefer: Prefer) -> Result<Option<At<'a>>> {
        for parts in &self.alternatives {
            if let Some(at) = all_fulfilled(parts, at, prefer)? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }
}

/// Chooses the event and the link of a span that a query's filters have matched.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    /// The filters that speak of events or links.
    conditions: Vec<Condition>,
    prefer: Prefer,
}

/// The choice among several events or links that fulfil a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prefer {
    First,
    Last,
}

impl Choice {
    pub(crate) fn compile(filters: &[&FieldExpr], prefer: Prefer) -> Result<Self> {
        let choosing = filters.iter().filter(|filter| needs(filter) != Needs::default());
        Ok(Self { conditions: choosing.map(|filter| Condition::compile(filter)).collect::<Result<_>>()?, prefer })
    }

    /// The span as the first filter that it fulfils sees it, or else as it is.
    pub(crate) fn apply<'a>(&self, at: At<'a>) -> Result<At<'a>> {
        for condition in &self.conditions {
            if let Some(chosen) = condition.fulfilled(at, self.prefer)? {
                return Ok(chosen);
            }
        }
        Ok(at)
    }
}

fn all_fulfilled<'a>(parts: &[Part], mut at: At<'a>, prefer: Prefer) -> Result<Option<At<'a>>> {
    for part in parts {
        match part.fulfilled(at, prefer)? {
            Some(chosen) => at = chosen,
            None => return Ok(None),
        }
    }
    Ok(Some(at))
}

/// Operands of a run of `op`, left to right.
pub(crate) fn operands(expr: &FieldExpr, op: BinaryOp) -> Vec<&FieldExpr> {
    let mut out = Vec::new();
    let mut rest = expr;
    while let FieldExpr::Binary { op: found, left, right } = rest
        && *found == op
    {
        out.push(&**right);
        rest = left;
    }
    out.push(rest);
    out.reverse();
    out
}

fn parts(expr: &FieldExpr) -> Result<Vec<Part>> {
    let operands: Vec<(&FieldExpr, Needs)> = operands(expr, BinaryOp::And).into_iter().map(|e| (e, needs(e))).collect();
    let both = operands.iter().any(|(_, needs)| needs.events && needs.links);
    // Operands that share an event or a link must be evaluated together.
    let group = |needs: Needs| match needs {
        Needs { events: false, links: false } => None,
        _ if both => Some(Needs { events: true, links: true }),
        needs => Some(needs),
    };
    let mut joined: Vec<(Vec<&FieldExpr>, Needs)> = Vec::new();
    // First those that need no event or link: they often guard the others, as in `.count != 0 && event.sum / .count > 1`.
    let (others, plain): (Vec<_>, Vec<_>) = operands.into_iter().partition(|(_, needs)| needs.events || needs.links);
    for (operand, needs) in plain.into_iter().chain(others) {
        let group = group(needs);
        match joined.iter_mut().find(|(_, other)| group == Some(*other)) {
            Some((together, _)) => together.push(operand),
            None => joined.push((vec![operand], group.unwrap_or_default())),
        }
    }
    joined.iter().map(|(together, needs)| Ok(Part { expr: Expr::compile_all(together)?, needs: *needs })).collect()
}

fn needs(expr: &FieldExpr) -> Needs {
    let mut needs = Needs::default();
    expr.fields(&mut |field| needs_of(field, &mut needs));
    needs
}

impl Part {
    fn fulfilled<'a>(&self, at: At<'a>, prefer: Prefer) -> Result<Option<At<'a>>> {
        let pairs = at.span.events.len().saturating_mul(at.span.links.len());
        if self.needs.events && self.needs.links && pairs > PAIRS_MAX {
            let message = format!(
                "a span has {} events and {} links, too many for a condition on both: ask for them in filters of their own",
                at.span.events.len(),
                at.span.links.len()
            );
            return Err(Error::Limit { message });
        }
        for event in choices(self.needs.events, at.event, &at.span.events, prefer) {
            for link in choices(self.needs.links, at.link, &at.span.links, prefer) {
                let at = At { event, link, ..at };
                if self.expr.holds(at)? {
                    return Ok(Some(at));
                }
            }
        }
        Ok(None)
    }
}

/// Each of `items`, the preferred one first. `before` when there is nothing to choose.
fn choices<'a, T>(
    needed: bool,
    before: Chosen<'a, T>,
    items: &'a [T],
    prefer: Prefer,
) -> impl Iterator<Item = Chosen<'a, T>> {
    let only = match (needed, items.is_empty()) {
        (false, _) => Some(before),
        (true, true) => Some(Chosen::Nothing),
        (true, false) => None,
    };
    let count = if needed { items.len() } else { 0 };
    let item = move |n: usize| Chosen::One(&items[if prefer == Prefer::First { n } else { count - 1 - n }]);
    only.into_iter().chain((0..count).map(item))
}
