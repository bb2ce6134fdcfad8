//! Reduces one trace to the spans that a filter `{ … }` picks, with what hangs around them.
use crate::error::{Error, Result};
use crate::stop::Stop;
use crate::traceql::ast::{Body, Field, FieldExpr, Intrinsic, SpansetExpr, Stage};
use crate::traceql::eval::Plan;
use crate::traceql::model::SpanRow;
use crate::traceql::parser::{INVALID_QUERY, parse};
use crate::traceql::trace::Trace;
use crate::traceql::validate::validate;

/// Generations around a match that are shown, too. `None` is any number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Around {
    /// Generations of descendants.
    pub match_depth: Option<u32>,
    /// Whether ancestors are shown.
    pub keep_hierarchy: bool,
    /// Generations of ancestors, read with `keep_hierarchy` only.
    pub ancestor_depth: Option<u32>,
}

/// A filter for the spans of one trace.
#[derive(Clone, Debug)]
pub struct TraceFilter {
    plan: Plan,
    around: Around,
    stop: Option<Stop>,
}

/// A filtered trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilteredTrace {
    /// By start.
    pub spans: Vec<SpanRow>,
    /// Some spans were left out.
    pub is_partial: bool,
}

impl TraceFilter {
    /// Reads a query. It must be one filter `{ … }` on single spans, else it is an [`Error::Parse`].
    pub fn parse(query: &str, around: Around) -> Result<Self> {
        let query = parse(query).and_then(|query| validate(&query).map(|()| query)).map_err(of_filter)?;
        let unfit = |what: &str| Err(invalid(format!("only a single TraceQL filter is supported: got {what}")));
        let Body::Spans(pipeline) = &query.body else { return unfit("a metrics query") };
        let condition = match pipeline.stages.as_slice() {
            [Stage::Spanset(SpansetExpr::Filter(condition))] => condition,
            stages if stages.iter().all(|s| !matches!(s, Stage::Scalar { .. })) && stages.len() > 1 => {
                return unfit(&format!("{} pipeline elements", stages.len()));
            }
            _ => return unfit("a structural or aggregate query"),
        };
        match condition.as_ref().and_then(of_whole_trace) {
            Some(field) => {
                let name = field.bare_name();
                Err(invalid(format!("intrinsic is not supported by this filter: {name:?}")))
            }
            None => Ok(Self { plan: Plan::new(&query)?, around, stop: None }),
        }
    }

    /// Lets [`Self::apply`] pause and end early.
    pub fn with_stop(self, stop: Stop) -> Self {
        Self { stop: Some(stop), ..self }
    }

    /// Keeps the spans of one trace that the filter wants.
    pub fn apply(&self, spans: Vec<SpanRow>) -> Result<FilteredTrace> {
        let id = spans.first().and_then(|s| s.trace_id().try_into().ok()).unwrap_or_default();
        let Some(mut trace) = Trace::assemble(id, spans, self.plan.needs)? else {
            return Ok(FilteredTrace { spans: Vec::new(), is_partial: false });
        };
        trace.stop = self.stop.clone();
        let keep = kept(&trace, &self.plan.spans(&trace)?, self.around);
        let is_partial = keep.contains(&false);
        let spans = trace.spans.into_iter().zip(keep).filter(|(_, keep)| *keep).map(|(span, _)| span.row).collect();
        Ok(FilteredTrace { spans, is_partial })
    }
}

fn invalid(message: String) -> Error {
    Error::Parse { message: format!("invalid TraceQL filter: {message}") }
}

/// An error of a query in the words for a filter.
fn of_filter(error: Error) -> Error {
    match error {
        Error::Parse { message } => {
            let message = message.strip_prefix(INVALID_QUERY).unwrap_or(&message);
            invalid(format!("failed to parse TraceQL spanset filter: {message}"))
        }
        error => error,
    }
}

/// The first field that belongs to the trace or to a span's place in it.
fn of_whole_trace(condition: &FieldExpr) -> Option<&Field> {
    use Intrinsic::*;
    let mut found = None;
    condition.fields(&mut |field| {
        let is_of_trace = match field {
            Field::Attribute { .. } => false,
            Field::Intrinsic { intrinsic, .. } => matches!(
                intrinsic,
                ChildCount
                    | RootName
                    | RootServiceName
                    | TraceDuration
                    | TraceId
                    | NestedSetLeft
                    | NestedSetRight
                    | NestedSetParent
            ),
        };
        found = found.or(is_of_trace.then_some(field));
    });
    found
}

fn kept(trace: &Trace, matched: &[usize], around: Around) -> Vec<bool> {
    let within = |distance: Option<u32>, most: Option<u32>| distance.is_some_and(|d| most.is_none_or(|most| d <= most));
    let mut below: Vec<Option<u32>> = vec![None; trace.spans.len()];
    matched.iter().for_each(|&i| below[i] = Some(0));
    let mut above = below.clone();
    // `order` has parents before children.
    for (i, parent) in trace.top_down() {
        let from_parent = parent.and_then(|p| below[p]).map(|d| d + 1);
        below[i] = below[i].or(from_parent);
    }
    for (i, parent) in trace.top_down().rev().filter(|_| around.keep_hierarchy) {
        if let (Some(parent), Some(distance)) = (parent, above[i]) {
            above[parent] = Some(above[parent].map_or(distance + 1, |d| d.min(distance + 1)));
        }
    }
    let most_above = if around.keep_hierarchy { around.ancestor_depth } else { Some(0) };
    below.into_iter().zip(above).map(|(b, a)| within(b, around.match_depth) || within(a, most_above)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traceql::tests::support::SpanBuilder;

    #[test]
    fn matches_with_generations_around_them() {
        // 1 - 2 - 3 - 4 - 5, and 6 below 1.
        let parents = [(1, 0), (2, 1), (3, 2), (4, 3), (5, 4), (6, 1)];
        let spans: Vec<SpanRow> = parents.iter().map(|(id, p)| SpanBuilder::new(1, *id, *p, "a").build()).collect();
        let kept = |match_depth, keep_hierarchy, ancestor_depth| -> Vec<u8> {
            let around = Around { match_depth, keep_hierarchy, ancestor_depth };
            let filter = TraceFilter::parse("{ span:id = \"0303030303030303\" }", around).unwrap();
            let filtered = filter.apply(spans.clone()).unwrap();
            assert!(filtered.is_partial);
            filtered.spans.iter().map(|s| s.span_id()[0]).collect()
        };
        assert_eq!(kept(Some(0), false, None), [3]);
        assert_eq!(kept(Some(1), false, None), [3, 4]);
        assert_eq!(kept(None, false, None), [3, 4, 5]);
        assert_eq!(kept(Some(0), true, None), [1, 2, 3]);
        assert_eq!(kept(Some(0), true, Some(1)), [2, 3]);
        assert_eq!(kept(Some(0), true, Some(0)), [3]);
        let all = TraceFilter::parse("{}", Around::default()).unwrap();
        assert!(!all.apply(spans.clone()).unwrap().is_partial);
        assert!(all.apply(Vec::new()).unwrap().spans.is_empty());
    }

    #[test]
    fn only_one_filter_on_single_spans_is_taken() {
        for (query, is_valid) in [
            ("{ status = error && .a != nil }", true),
            ("{ span:parentID = \"1\" || event:name = \"x\" }", true),
            ("{ x }", false),
            ("{} | count() > 1", false),
            ("{ .a = 1 } | select(.b)", false),
            ("{} >> {}", false),
            ("{} && {}", false),
            ("{} | rate()", false),
            ("{ trace:id = \"1\" }", false),
            ("{ trace:duration > 1s }", false),
            ("{ rootName = \"x\" }", false),
            ("{ rootServiceName = \"x\" }", false),
            ("{ nestedSetParent < 0 }", false),
            ("{ span:childCount > 1 }", false),
        ] {
            assert_eq!(TraceFilter::parse(query, Around::default()).is_ok(), is_valid, "{query}");
        }
        let single = "only a single TraceQL filter is supported: got";
        for (query, text) in [
            (
                "{ .a = ",
                "failed to parse TraceQL spanset filter: parse error at line 1, col 8: syntax error: unexpected $end",
            ),
            ("{} | rate()", &format!("{single} a metrics query")),
            ("{} | select(.a)", &format!("{single} 2 pipeline elements")),
            ("{} >> {}", &format!("{single} a structural or aggregate query")),
            ("{} | count() > 1", &format!("{single} a structural or aggregate query")),
            ("{ trace:rootName = \"a\" }", "intrinsic is not supported by this filter: \"rootName\""),
        ] {
            let error = TraceFilter::parse(query, Around::default()).unwrap_err();
            assert_eq!(error.to_string(), format!("invalid TraceQL filter: {text}"), "{query}");
        }
    }
}
