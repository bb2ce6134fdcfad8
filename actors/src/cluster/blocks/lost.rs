//! An operator's request to give up the blocks that no replica can read.
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};

use super::ReplicaBlocks;
use crate::cluster::Cluster;
use crate::context::NodeContext;
use crate::context::ask::Numbered;
use crate::error::PeerError;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;
use crate::shard::LostBlock;

/// A failed request to give up blocks. Other shards may have carried it out.
#[derive(Debug, thiserror::Error)]
pub enum GiveUpError {
    #[error("finish the upgrade first: giving up blocks needs feature level 4; see `trine admin upgrade`")]
    Level,
    #[error("there is no shard {shard}; see `trine admin status`")]
    UnknownShard { shard: u32 },
    #[error("shard {shard} has no leader that answers; see `trine admin status`, and try again")]
    NoLeader { shard: u32 },
    #[error("shard {shard} has not finished on node {node}; try again")]
    Shard { shard: u32, node: String, source: PeerError },
}

/// Asks a shard's leader for the lost blocks among some files, and may have it give them up.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GiveUp {
    pub(crate) shard: u32,
    pub(crate) files: Vec<String>,
    pub(crate) is_confirmed: bool,
}

impl Numbered for GiveUp {
    const KIND: u32 = 1;
    const LEVEL: Level = Level::FOURTH;
    /// The leader first asks every replica for a copy of each block.
    const TIMEOUT: Duration = Duration::from_secs(240);

    type Reply = Vec<LostBlock>;
}

impl GiveUp {
    pub(crate) async fn answer(&self, context: &NodeContext) -> Result<Vec<LostBlock>, Refusal> {
        let handle = context.handles().get(&self.shard).cloned().ok_or(Refusal::ShardNotHere { shard: self.shard })?;
        handle.give_up(&self.files, self.is_confirmed).await.map_err(|error| Refusal::from_words(&error.to_string()))
    }
}

impl Cluster {
    /// Lists the lost blocks of one shard or of all. If confirmed, gives up those without a copy.
    pub async fn give_up_blocks(&self, only: Option<u32>, is_confirmed: bool) -> Result<Vec<LostBlock>, GiveUpError> {
        let meta = self.meta();
        if meta.level < Level::FOURTH {
            return Err(GiveUpError::Level);
        }
        if let Some(shard) = only.filter(|shard| !meta.shards.contains_key(shard)) {
            return Err(GiveUpError::UnknownShard { shard });
        }
        let mut replicas = self.blocks(None).await;
        replicas.retain(|replica| only.is_none_or(|shard| shard == replica.shard));
        let asks =
            Vec::from_iter(replicas.chunk_by(|a, b| a.shard == b.shard).map(|all| self.give_up_in(all, is_confirmed)));
        Ok(join_all(asks).await.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
    }

    async fn give_up_in(&self, replicas: &[ReplicaBlocks], is_confirmed: bool) -> Result<Vec<LostBlock>, GiveUpError> {
        let shard = replicas[0].shard;
        let leader = replicas.iter().find(|replica| replica.blocks.as_ref().is_ok_and(|list| list.leads));
        let leader = leader
            .and_then(|leader| self.meta().nodes.values().find(|node| node.name == leader.node).map(|node| node.id));
        let leader = leader.ok_or(GiveUpError::NoLeader { shard })?;
        let files = damaged_files(replicas);
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let blocks = self.context.ask(leader, &GiveUp { shard, files: Vec::from_iter(files), is_confirmed }).await;
        blocks.map_err(|source| GiveUpError::Shard { shard, node: self.context.node_name(leader), source })
    }
}

/// A follower may have met a missing object that its leader has not read yet.
fn damaged_files(replicas: &[ReplicaBlocks]) -> BTreeSet<String> {
    let blocks = replicas.iter().flat_map(|replica| &replica.blocks).flat_map(|list| &list.blocks);
    blocks.filter(|block| block.damaged).map(|block| block.file.clone()).collect()
}
