//! The asking side of keep rules: their check, their fragment and their estimate.
use std::sync::Arc;

use futures::StreamExt;
use prost::Message;

use super::eval::Plan;
use super::filters::refuse_filters;
use super::fragment::{Ask, Request};
use super::parser::parse;
use crate::error::Result;
use crate::fragment::{Fragment, Language};
use crate::keep::{Estimate, Frame, Rule, TracesAsk};
use crate::scatter::{Item, QueryContext, Scatter};

/// Fails unless the query is a search that each shard can run by itself.
pub fn check_keep_rule(query: &str) -> Result<()> {
    refuse_filters(query, "a keep rule")?;
    Plan::new(&parse(query)?).map(drop)
}

/// A fragment whose frames are each a [`Frame`].
pub fn keep_fragment(ask: TracesAsk) -> Fragment {
    Fragment { language: Language::TraceQl, payload: Request::new(Ask::Keep(ask)).encode_to_vec().into() }
}

/// Estimates what a rule keeps of a half-open range in Unix ns. A large range is sampled.
pub async fn estimate_keeping(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    query: &str,
    share_ppm: u32,
    (start_ns, end_ns): (i64, i64),
) -> Result<Estimate> {
    check_keep_rule(query)?;
    let rules = vec![Rule { query: query.to_owned(), share_ppm }];
    let fragment = keep_fragment(TracesAsk { rules, start_ns, end_ns, ..TracesAsk::default() });
    let mut items = scatter.scatter(&QueryContext { strict: true, ..ctx.clone() }, fragment);
    let mut sum = Estimate::default();
    while let Some(item) = items.next().await {
        let Item::Frame(frame) = item? else { continue };
        let of_shard = Frame::read(frame)?.estimate.unwrap_or_default();
        sum.traces += of_shard.traces;
        sum.spans += of_shard.spans;
        sum.bytes += of_shard.bytes;
        sum.total_bytes += of_shard.total_bytes;
    }
    Ok(sum)
}
