//! `trine admin split`.
use clap::Args;
use trine_protocol::admin::{OperationKind, OperationRequest};

use super::Client;
use super::operations::carry_out;
use crate::admin::operations::FollowFlags;
use crate::error::Error;
use crate::moment::now_ms;

const SPLIT_EXAMPLES: &str = "Examples:
  trine admin split 3 --into 4 --dry-run
  trine admin split 3 --into 4  # three new shards, and shard 3 stays";

/// Flags of `trine admin split`.
#[derive(Debug, Args)]
#[command(after_help = SPLIT_EXAMPLES)]
pub(super) struct SplitFlags {
    /// Number of the shard.
    shard: u32,
    /// Number of shards that it becomes.
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = clap::value_parser!(u32).range(2..))]
    into: u32,
    #[command(flatten)]
    follow: FollowFlags,
}

pub(super) async fn run(client: &Client, flags: &SplitFlags) -> Result<(), Error> {
    let SplitFlags { shard, into, follow } = *flags;
    let request = OperationRequest {
        kind: OperationKind::Split,
        dry_run: follow.dry_run,
        // The client repeats a request that got 503. The id keeps that from splitting the shard twice.
        id: Some(format!("split-{shard}-{:x}", now_ms())),
        shard: Some(shard),
        into: Some(into),
        ..OperationRequest::default()
    };
    carry_out(client, &request, follow).await.map(drop)
}
