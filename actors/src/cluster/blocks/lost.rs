//! An operator's request to give up the blocks that no replica can read.
use std::collections::BTreeSet;

use futures::future::join_all;

use super::ReplicaBlocks;
use crate::backup::BackupError;
use crate::cluster::Cluster;
use crate::host::level::Level;
use crate::shard::LostBlock;
use crate::tier::give_up_at;

/// A failed request to give up blocks. Other shards may have carried it out.
#[derive(Debug, thiserror::Error)]
pub enum GiveUpError {
    #[error("finish the upgrade first: giving up blocks needs feature level 4; see `trine admin upgrade`")]
    Level,
    #[error("there is no shard {shard}; see `trine admin status`")]
    UnknownShard { shard: u32 },
    #[error("shard {shard} has no leader that answers; see `trine admin status`, and try again")]
    NoLeader { shard: u32 },
    #[error("shard {shard} has not finished; try again")]
    Shard { shard: u32, source: BackupError },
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
        let blocks = give_up_at(&self.context, leader, shard, Vec::from_iter(files), is_confirmed).await;
        blocks.map_err(|source| GiveUpError::Shard { shard, source })
    }
}

/// A follower may have met a missing object that its leader has not read yet.
fn damaged_files(replicas: &[ReplicaBlocks]) -> BTreeSet<String> {
    let blocks = replicas.iter().flat_map(|replica| &replica.blocks).flat_map(|list| &list.blocks);
    blocks.filter(|block| block.damaged).map(|block| block.file.clone()).collect()
}
