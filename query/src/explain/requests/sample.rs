//! A sample of whole traces from both ranges, cut into requests.
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Index;

use super::lines::Lines;
use crate::error::Result;
use crate::explain::ask::{Asker, SPANS_PER_TRACE_MAX};
use crate::explain::report::{Probe, Signal};
use crate::explain::rows::{Rows, SERVICE, attribute};
use crate::explain::scope::Scope;
use crate::explain::spans::Operation;
use crate::explain::times::{NS_PER_MS, Range};
use crate::memory::Charge;
use crate::traceql::{SpanHit, TraceHit};

/// Each part of a range gives its newest traces, so that one burst does not make the whole sample.
pub(super) const BASELINE_PARTS: usize = 10;
const RANGE_PARTS: usize = 5;
/// Traces of a part. With large traces there are fewer, so that a part has about so many spans.
const TRACES_MAX: usize = 100;
const TRACES_MIN: usize = 5;
const SPANS_MAX: usize = 6000;
/// Time within which the spans and lines of a trace arrive. Newer traces would seem to lack steps.
const ARRIVAL_MS: i64 = 20_000;
/// Bytes of a request, and of a step or a name besides its text.
const REQUEST_BYTES: usize = 160;
const ENTRY_BYTES: usize = 64;
const NS_PER_S: f64 = 1e9;

/// Something that a request does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// It has an inner span of this name.
    Span(String),
    /// It calls this operation.
    Call(usize),
    /// It logs a line with this pattern.
    Line(String),
}

/// The spans of one service, from the one at which a trace enters it.
#[derive(Clone, Debug, Default)]
pub(super) struct Request {
    pub(super) operation: usize,
    /// Position of the request that called it.
    pub(super) caller: Option<usize>,
    /// Number of its trace.
    pub(super) trace: usize,
    /// The parts of the baseline come first.
    pub(super) part: usize,
    pub(super) start_ns: i64,
    /// Its duration without its calls to other services.
    pub(super) own_s: f64,
    /// The duration of the caller's client span without its own.
    pub(super) wait_s: Option<f64>,
    pub(super) steps: BTreeSet<usize>,
    /// Whether all its lines were read.
    pub(super) has_lines: bool,
}

impl Request {
    pub(super) fn is_now(&self) -> bool {
        self.part >= BASELINE_PARTS
    }
}

/// Gives equal values one number.
#[derive(Debug)]
pub(super) struct Numbered<T> {
    values: Vec<T>,
    numbers: BTreeMap<T, usize>,
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Self { values: Vec::new(), numbers: BTreeMap::new() }
    }
}

impl<T: Ord + Clone> Numbered<T> {
    pub(super) fn number(&mut self, value: T) -> usize {
        *self.numbers.entry(value).or_insert_with_key(|value| {
            self.values.push(value.clone());
            self.values.len() - 1
        })
    }

    pub(super) fn count(&self) -> usize {
        self.values.len()
    }
}

impl<T> Index<usize> for Numbered<T> {
    type Output = T;

    fn index(&self, number: usize) -> &T {
        &self.values[number]
    }
}

#[derive(Default)]
pub(super) struct Sample {
    /// A caller comes before its callees.
    pub(super) requests: Vec<Request>,
    pub(super) operations: Numbered<Operation>,
    pub(super) steps: Numbered<Step>,
    /// An estimate of all spans of the subject's traces.
    pub(super) baseline_spans: f64,
    traces: usize,
    held: Option<Charge>,
}

/// The request of each span of a trace, by the span's id.
pub(super) type Owners = BTreeMap<Vec<u8>, usize>;

impl Sample {
    /// Returns `None` if the subject's services have no spans. `streams` is a label that names the services in logs.
    pub(super) async fn take(
        ask: &Asker<'_>,
        scope: &Scope,
        streams: Option<&(String, Vec<String>)>,
    ) -> Result<Option<Self>> {
        if scope.own().is_empty() {
            return Ok(None);
        }
        let subject = Rows::of_services(scope.own()).text();
        let query = format!("{subject} && {{}} | select({SERVICE}, kind, span:parentID)");
        let (mut sample, mut lines, mut held) = (Self::default(), Lines::new(ask, streams)?, ask.charge(0)?);
        let mut limit = TRACES_MAX;
        for (part, range) in parts(ask).into_iter().enumerate() {
            let mut answer = ask.traces(&query, range, limit).await?;
            let is_cut = answer.traces.len() == limit;
            answer.traces.retain(|trace| trace.start_ns >= range.ns().0);
            let (first, mut owners, mut spans) = (sample.requests.len(), BTreeMap::new(), 0);
            for trace in &answer.traces {
                let all = Vec::from_iter(trace.span_sets.iter().flat_map(|set| &set.spans));
                spans += all.len();
                if all.len() < SPANS_PER_TRACE_MAX {
                    let (operations, steps) = (sample.operations.count(), sample.steps.count());
                    owners.insert(trace.trace_id, sample.add(&all, part));
                    let names = sample.operations.count() - operations + sample.steps.count() - steps;
                    let name_bytes = all.iter().map(|span| span.name.len()).max().unwrap_or(0);
                    held.add((names * 2 * (ENTRY_BYTES + name_bytes) + all.len() * size_of::<usize>()) as u64)?;
                }
            }
            held.add(((sample.requests.len() - first) * REQUEST_BYTES) as u64)?;
            let Some(covered) = covered(&answer.traces) else { continue };
            limit = (SPANS_MAX * answer.traces.len() / spans.max(1)).clamp(TRACES_MIN, TRACES_MAX);
            if part < BASELINE_PARTS {
                let sampled_ms = if is_cut { (range.end_ms - covered.start_ms).max(1) } else { range.ms() };
                sample.baseline_spans += spans as f64 * range.ms() as f64 / sampled_ms as f64;
            }
            let read = lines.read(ask, &mut sample, first, &owners, covered);
            ask.attempt(&[Probe::Patterns], Box::pin(read)).await?;
        }
        lines.add_steps(&mut sample);
        sample.held = Some(held);
        if sample.requests.is_empty() {
            return Ok(None);
        }
        ask.notes().signals.insert(Signal::Spans);
        Ok(Some(sample))
    }

    pub(super) fn service(&self, request: &Request) -> &str {
        &self.operations[request.operation].service
    }

    /// Adds the requests of one trace.
    pub(super) fn add(&mut self, spans: &[&SpanHit], part: usize) -> Owners {
        let positions: BTreeMap<String, usize> = spans.iter().map(|span| hex::encode(&span.span_id)).zip(0..).collect();
        let mut children = vec![Vec::new(); spans.len()];
        // Each span with its parent and the parent's request. The spans of a cycle are never reached.
        let mut open: Vec<(usize, Option<(usize, usize)>)> = Vec::new();
        for (at, span) in spans.iter().enumerate() {
            match positions.get(attribute(span, "span:parentID")) {
                Some(parent) => children[*parent].push(at),
                None => open.push((at, None)),
            }
        }
        let (mut owners, mut calls) = (Owners::new(), BTreeMap::<usize, Vec<&SpanHit>>::new());
        while let Some((at, above)) = open.pop() {
            let (span, service) = (spans[at], attribute(spans[at], "service.name"));
            let request = match above {
                Some((_, request)) if self.service(&self.requests[request]) == service => {
                    let step = self.steps.number(Step::Span(span.name.clone()));
                    self.requests[request].steps.insert(step);
                    request
                }
                _ => {
                    let client = above.map(|(parent, _)| spans[parent]).filter(|up| attribute(up, "kind") == "client");
                    let caller = above.map(|(_, request)| request);
                    caller.into_iter().for_each(|at| calls.entry(at).or_default().push(client.unwrap_or(span)));
                    self.enter(span, client, caller, part)
                }
            };
            owners.insert(span.span_id.clone(), request);
            open.extend(children[at].iter().map(|child| (*child, Some((at, request)))));
        }
        for (request, calls) in calls {
            let own_s = &mut self.requests[request].own_s;
            *own_s = (*own_s - busy_ns(calls) as f64 / NS_PER_S).max(0.0);
        }
        self.traces += 1;
        owners
    }

    /// Adds the request that begins with a span, and returns its position.
    fn enter(&mut self, span: &SpanHit, client: Option<&SpanHit>, caller: Option<usize>, part: usize) -> usize {
        let service = attribute(span, "service.name").to_owned();
        let operation = self.operations.number(Operation { service, name: Some(span.name.clone()) });
        if let Some(caller) = caller {
            let step = self.steps.number(Step::Call(operation));
            self.requests[caller].steps.insert(step);
        }
        self.requests.push(Request {
            operation,
            caller,
            trace: self.traces,
            part,
            start_ns: span.start_ns,
            own_s: span.duration_ns as f64 / NS_PER_S,
            wait_s: client.map(|client| client.duration_ns.saturating_sub(span.duration_ns) as f64 / NS_PER_S),
            ..Request::default()
        });
        self.requests.len() - 1
    }
}

fn parts(ask: &Asker<'_>) -> Vec<Range> {
    let now = ask.times.now;
    let arrived = Range { end_ms: (ask.now_ms - ARRIVAL_MS).clamp(now.start_ms + now.ms() / 2, now.end_ms), ..now };
    let cut = |range: Range, count: usize| (0..count as i64).map(move |at| range.part(at, count as i64));
    cut(ask.times.before, BASELINE_PARTS).chain(cut(arrived, RANGE_PARTS)).collect()
}

/// The time from the first start to the last end of some traces.
fn covered(traces: &[TraceHit]) -> Option<Range> {
    let end_ms = |trace: &TraceHit| (trace.start_ns / NS_PER_MS).saturating_add_unsigned(trace.duration_ms);
    let start_ms = traces.iter().map(|trace| trace.start_ns / NS_PER_MS).min()?;
    // A span with a wrong end must not bring the lines of days.
    let end_ms_max = traces.iter().map(|trace| trace.start_ns / NS_PER_MS).max()? + ARRIVAL_MS;
    Some(Range { start_ms: start_ms - 1, end_ms: traces.iter().map(end_ms).max()?.min(end_ms_max) + 2 })
}

/// The time during which at least one of some spans runs.
fn busy_ns(mut spans: Vec<&SpanHit>) -> u64 {
    spans.sort_by_key(|span| span.start_ns);
    let (mut busy_ns, mut until_ns) = (0_u64, i64::MIN);
    for span in spans {
        let end_ns = span.start_ns.saturating_add_unsigned(span.duration_ns).max(until_ns);
        busy_ns = busy_ns.saturating_add(end_ns.abs_diff(span.start_ns.max(until_ns)));
        until_ns = end_ns;
    }
    busy_ns
}

#[cfg(test)]
pub(super) mod tests {
    use trine_store::model::Value;

    use super::*;

    /// A span with its id, its parent's id, its service and kind, and its start and duration in ms.
    pub(in crate::explain::requests) fn span(ids: [u8; 2], service: &str, kind: &str, ms: [u32; 2]) -> SpanHit {
        let texts = [("service.name", service), ("kind", kind), ("span:parentID", &hex::encode([ids[1]; 8]))];
        SpanHit {
            span_id: vec![ids[0]; 8],
            name: kind.to_owned(),
            start_ns: i64::from(ms[0]) * NS_PER_MS,
            duration_ns: u64::from(ms[1]) * NS_PER_MS as u64,
            attrs: texts.map(|(name, text)| (name.to_owned(), Value::Str(text.to_owned()))).into(),
        }
    }

    /// 100 traces of the baseline and `count` of the range. `trace` gets whether it is in the range, and its number.
    pub(in crate::explain::requests) fn sample(count: usize, trace: impl Fn(bool, usize) -> Vec<SpanHit>) -> Sample {
        let mut sample = Sample::default();
        for n in 0..100 + count {
            sample.add(&Vec::from_iter(&trace(n >= 100, n)), (n / 10).min(BASELINE_PARTS));
        }
        sample
    }

    #[test]
    fn parallel_calls_count_once_and_a_cycle_is_left_out() {
        let spans = [
            span([1, 0], "web", "server", [0, 100]),
            span([2, 1], "web", "client", [10, 40]),
            span([3, 1], "web", "client", [20, 50]),
            // The clock of this host is far ahead.
            span([4, 2], "cart", "server", [9000, 30]),
            span([5, 3], "ads", "server", [25, 5]),
            span([6, 7], "x", "server", [0, 1]),
            span([7, 6], "y", "server", [0, 1]),
        ];
        let mut sample = Sample::default();
        assert_eq!(sample.add(&Vec::from_iter(&spans), 0).len(), 5);
        let ms = |seconds: f64| (seconds * 1e3).round() as u32;
        let times = sample.requests.iter().map(|one| (sample.service(one), ms(one.own_s), one.wait_s.map(ms)));
        assert_eq!(Vec::from_iter(times), [("web", 40, None), ("ads", 5, Some(45)), ("cart", 30, Some(10))]);
    }
}
