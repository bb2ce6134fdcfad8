//! Runs a fragment over the views of one node's shards.
mod deletion;
mod entries;
mod excerpts;
mod field_filter;
mod first;
mod hidden;
mod keep;
mod logs;
mod metadata;
mod metric;
mod pace;
mod patterns;
mod reply;
mod rounds;
mod select;
mod sets;
mod streams;
mod tail;
mod values;

use std::sync::Arc;

use bytes::Bytes;
use trine_store::shard::ShardView;

pub use self::deletion::{Deletion, check_deletion, line_test};
pub use self::keep::{check_kept_lines, kept_lines_fragment};
use self::reply::Replies;
use super::fragment::{Ask, Cost, Reply, decode_request};
use crate::error::Result;
use crate::fragment::{FragmentLimits, Sink};

/// Decodes `payload` and sends the answer's frames to `sink`.
pub fn run(
    payload: &Bytes,
    tenant: &str,
    shards: &[Arc<ShardView>],
    limits: &FragmentLimits,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let ask = decode_request(payload)?;
    let mut job = Job { tenant, shards, replies: Replies::new(limits, sink), cost: Cost::default() };
    match &ask {
        Ask::Logs(ask) => logs::run(&mut job, ask)?,
        Ask::Metric(ask) => metric::run(&mut job, ask)?,
        Ask::Streams(ask) => streams::run(&mut job, ask)?,
        Ask::Stats(ask) => streams::stats(&mut job, ask)?,
        Ask::Volume(ask) => streams::volume(&mut job, ask)?,
        Ask::Patterns(ask) => patterns::run(&mut job, ask)?,
        Ask::Values(ask) => values::run(&mut job, ask)?,
        Ask::Keep(ask) => return keep::run(ask, tenant, shards, limits, sink),
        Ask::Tail(ask) => tail::run(&mut job, ask)?,
    }
    let cost = job.cost;
    job.replies.send(Reply::Cost(cost))
}

/// One run of a fragment.
struct Job<'a, 's> {
    tenant: &'a str,
    shards: &'a [Arc<ShardView>],
    replies: Replies<'a, 's>,
    cost: Cost,
}
