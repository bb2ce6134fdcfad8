//! The traces of a block: their number, and the largest and longest ones. Spans in other blocks are not seen.
use std::sync::Arc;

use serde::Serialize;
use trine_protocol::text::columns::aligned;
use trine_store::model::{Scope, Signal, Value, intrinsic};
use trine_store::rows::{Block, Result, RowScan, RowsView, TraceRows, ValueRef};

use crate::moment::utc;

/// OTLP's status code of a failed span.
const STATUS_ERROR: i64 = 2;

/// The traces of one tenant.
#[derive(Debug, Default, Serialize)]
pub(super) struct Traces {
    count: u64,
    without_root: u64,
    with_errors: u64,
    top_by_spans: Vec<Trace>,
    top_by_duration: Vec<Trace>,
}

#[derive(Clone, Debug, Default, Serialize)]
struct Trace {
    id: String,
    spans: u64,
    errors: u64,
    start_ms: i64,
    duration_ns: u64,
    root_service: Option<String>,
    root_name: Option<String>,
}

impl Traces {
    /// Reads all traces of a tenant and keeps `top` in each list.
    pub(super) fn read(block: &Arc<Block>, tenant: &str, top: usize) -> Result<Self> {
        let view = RowsView { blocks: vec![Arc::clone(block)], ..RowsView::new(Signal::Traces) };
        let mut scan = view.traces(&RowScan::new(tenant, i64::MIN, i64::MAX))?;
        let mut traces = Self::default();
        while let Some(rows) = scan.next_trace()? {
            let trace = Trace::from_rows(&rows)?;
            traces.count += 1;
            traces.without_root += u64::from(trace.root_name.is_none());
            traces.with_errors += u64::from(trace.errors > 0);
            rank(&mut traces.top_by_spans, &trace, top, |trace| trace.spans);
            rank(&mut traces.top_by_duration, &trace, top, |trace| trace.duration_ns);
        }
        Ok(traces)
    }

    pub(super) fn table(&self) -> String {
        let Self { count, without_root, with_errors, .. } = self;
        let mut out =
            format!("\ntraces   {count} ({with_errors} with errors, {without_root} without a root in this block)\n");
        for (title, list) in [("TRACES BY SPANS", &self.top_by_spans), ("TRACES BY DURATION", &self.top_by_duration)] {
            if !list.is_empty() {
                let head = ["TRACE", "SPANS", "ERRORS", "START", "MS", "SERVICE", "ROOT"].map(str::to_owned).to_vec();
                let rows: Vec<_> = std::iter::once(head).chain(list.iter().map(Trace::cells)).collect();
                out.push_str(&format!("\n{title} ({} of {count})\n{}", list.len(), aligned(&rows)));
            }
        }
        out
    }
}

/// Puts a trace into a descending list of at most `top`.
fn rank(list: &mut Vec<Trace>, trace: &Trace, top: usize, by: fn(&Trace) -> u64) {
    let place = list.partition_point(|other| by(other) >= by(trace));
    if place < top {
        list.insert(place, trace.clone());
        list.truncate(top);
    }
}

impl Trace {
    fn from_rows(rows: &TraceRows) -> Result<Self> {
        let mut trace = Self { id: format!("{:032x}", u128::from_be_bytes(rows.trace_id)), ..Self::default() };
        let (mut start_ns, mut end_ns) = (i64::MAX, i64::MIN);
        for row in rows.rows.rows() {
            let field = |key| row.attr(Scope::Intrinsic, key);
            let duration_ns = if let Some(ValueRef::Int(ns)) = field(intrinsic::DURATION_NS)? { ns.max(0) } else { 0 };
            start_ns = start_ns.min(row.time_ns());
            end_ns = end_ns.max(row.time_ns().saturating_add(duration_ns));
            trace.spans += 1;
            trace.errors += u64::from(matches!(field(intrinsic::STATUS_CODE)?, Some(ValueRef::Int(STATUS_ERROR))));
            let has_parent = matches!(field(intrinsic::PARENT_SPAN_ID)?, Some(ValueRef::Bytes([_, ..])));
            if !has_parent && trace.root_name.is_none() {
                let name = field(intrinsic::NAME)?;
                trace.root_name = Some(name.as_ref().and_then(ValueRef::as_str).unwrap_or_default().to_owned());
                if let Some(Value::Str(service)) = row.stream().attr(Scope::Resource, "service.name") {
                    trace.root_service = Some(service);
                }
            }
        }
        Ok(Self { start_ms: start_ns.div_euclid(1_000_000), duration_ns: end_ns.abs_diff(start_ns), ..trace })
    }

    fn cells(&self) -> Vec<String> {
        let text = |text: &Option<String>| text.as_deref().unwrap_or("-").to_owned();
        vec![
            self.id.clone(),
            self.spans.to_string(),
            self.errors.to_string(),
            utc(self.start_ms, "%F %T%.3f"),
            format!("{:.3}", self.duration_ns as f64 / 1e6),
            text(&self.root_service),
            text(&self.root_name),
        ]
    }
}
