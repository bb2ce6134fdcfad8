//! `trine admin split`.
use trine_protocol::admin::{OperationKind, OperationRequest};

use super::Client;
use super::operations::carry_out;
use crate::cli::SplitFlags;
use crate::error::Error;
use crate::moment::now_ms;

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
