//! The steps of the tier that one node asks of another, and their way between nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tonic::Status;
use trine_store::objects::ObjectChange;

use super::sweep::Report;
use super::upload::change_objects;
use super::{Keeper, NodeTier};
use crate::backup::BackupError;
use crate::context::NodeContext;
use crate::context::ask::Question;
use crate::meta::{decode, encode};
use crate::rpc::{Call, proto};
use crate::shard::ShardHandle;

/// Time limit for the seal of a round.
const SEAL_TIMEOUT: Duration = Duration::from_secs(120);

/// Variants are added at the end only, because their number travels between nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Step {
    /// Returns a [`NodeTier`].
    Status,
    /// Has a leader propose a round.
    Fence { shard: u32, round: u64 },
    /// Returns a [`Report`], once the replica's manifest has the round.
    Report { shard: u32, replica: u64, round: u64 },
    /// Returns the paths of the objects that the node has open.
    Open,
    /// Has a leader verify an object. Returns whether it is sound.
    Verify { shard: u32, path: String },
    /// Has a replica doubt objects that a listing lacks.
    Doubt { shard: u32, paths: Vec<String> },
    /// Has leaders upload blocks before their last merge.
    Pressed,
}

#[derive(Debug, Serialize, Deserialize)]
enum Answer<T> {
    Done(T),
    Failed { reason: String },
}

#[async_trait]
impl Question for Step {
    /// An encoded [`Answer`], whose type depends on the step.
    type Reply = Bytes;

    fn timeout(&self) -> Duration {
        match self {
            Self::Status | Self::Pressed => Duration::from_secs(3),
            Self::Verify { .. } => Duration::from_secs(900),
            _ => 2 * SEAL_TIMEOUT,
        }
    }

    async fn send(&self, mut call: Call) -> Result<Bytes, Status> {
        let request = proto::StepRequest { to: call.to, step: encode(self).into() };
        Ok(call.client.tier(request).await?.into_inner().done)
    }
}

/// Asks a node, this one included.
pub(super) async fn ask<T: DeserializeOwned>(context: &NodeContext, node: u64, step: &Step) -> Result<T, BackupError> {
    let name = context.node_name(node);
    let reply =
        context.ask(node, step).await.map_err(|error| BackupError::interrupted(format!("node {name} {error}")))?;
    match decode("step", &reply).map_err(BackupError::interrupted)? {
        Answer::Done(value) => Ok(value),
        Answer::Failed { reason } => Err(BackupError::Remote { reason: format!("node {name}: {reason}") }),
    }
}

pub(crate) async fn status_of(context: &NodeContext, node: u64) -> Result<NodeTier, BackupError> {
    ask(context, node, &Step::Status).await
}

pub(super) async fn check_object(
    context: &NodeContext,
    leader: u64,
    shard: u32,
    path: &str,
) -> Result<bool, BackupError> {
    ask(context, leader, &Step::Verify { shard, path: path.to_owned() }).await
}

/// Decodes bytes as a step and as its answers.
pub(crate) fn fuzz_step(bytes: &[u8]) {
    drop((
        decode::<Step>("step", bytes),
        decode::<Answer<Report>>("step", bytes),
        decode::<Answer<NodeTier>>("step", bytes),
    ));
}

impl Keeper {
    /// Carries out an encoded step, and encodes the answer.
    pub(crate) async fn answer(&self, step: &[u8]) -> Vec<u8> {
        self.carry_out(step).await.unwrap_or_else(|error| encode(&Answer::<()>::Failed { reason: error.to_string() }))
    }

    async fn carry_out(&self, step: &[u8]) -> Result<Vec<u8>, BackupError> {
        Ok(match decode("step", step).map_err(BackupError::interrupted)? {
            Step::Status => encode(&Answer::Done(self.status())),
            Step::Fence { shard, round } => {
                change_objects(&self.handle(shard)?, ObjectChange::Round(round)).await?;
                encode(&Answer::Done(()))
            }
            Step::Report { shard, replica, round } => {
                encode(&Answer::Done(report(&self.handle(shard)?, replica, round).await?))
            }
            Step::Pressed => {
                self.lock().pressed_at = Some(tokio::time::Instant::now());
                encode(&Answer::Done(()))
            }
            Step::Open => encode(&Answer::Done(self.context.cold.open_objects())),
            Step::Verify { shard, path } => encode(&Answer::Done(self.verify(&self.handle(shard)?, &path).await?)),
            Step::Doubt { shard, paths } => {
                let handle = self.handle(shard)?;
                paths.iter().for_each(|path| handle.observed().set_suspect(path, true));
                encode(&Answer::Done(()))
            }
        })
    }

    fn handle(&self, shard: u32) -> Result<ShardHandle, BackupError> {
        self.context
            .handles()
            .get(&shard)
            .cloned()
            .ok_or_else(|| BackupError::interrupted(format!("shard {shard} is not open")))
    }
}

async fn report(handle: &ShardHandle, replica: u64, round: u64) -> Result<Report, BackupError> {
    if handle.replica != replica || !handle.reach_round(round, SEAL_TIMEOUT).await {
        return Err(BackupError::interrupted(format!("the replica of shard {} is behind", handle.shard)));
    }
    let manifest = handle.observed().manifest.load_full();
    let slots = manifest.limits.share.as_ref().map(|share| (share.slots().first, share.slots().end));
    Ok(Report { slots, paths: BTreeSet::from_iter(manifest.named_objects().map(|object| object.path())) })
}
