//! Replicas that begin with data, and replicas that their shard has gone on without.

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::state::{MetaState, ReplicaRecord, ShardRecord};
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// The beginning of a replica whose group starts with data. The metadata forgets it once the replica exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub source: Source,
    /// First voters of the group.
    pub voters: Vec<ReplicaRecord>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// The replica of `parent` on the same node has prepared the files. The node `leader` stands for election at once.
    Split { parent: u32, leader: u64 },
    /// The backup of [`MetaState::restored`], for the slots `first..end`.
    Backup { first: u16, end: u16 },
    /// An older replica of the shard on the same node, with its whole log.
    Survivor { replica: u64 },
    /// No data. The log goes on behind this index, which is beyond those of all older groups of the shard.
    Nothing { index: u64 },
}

/// A replica that may have facts which its shard lacks. Its files stay until it has contributed them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aside {
    pub shard: u32,
    pub node: u64,
    /// The shard has all facts of this replica's log up to this index.
    pub known_index: u64,
}

/// A shard goes on from one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    pub shard: u32,
    /// Generation of the shard's record that the plan was made for.
    pub generation: u64,
    pub node: u64,
    /// The replica on that node and the log index up to which it has every fact. Without one, the shard begins empty.
    pub survivor: Option<(u64, u64)>,
}

impl MetaState {
    /// Makes the record of a group on these nodes that begins with data.
    pub(super) fn seeded(&mut self, nodes: &[u64], source: Source, generation: u64) -> ShardRecord {
        let replicas: Vec<_> =
            nodes.iter().map(|node| ReplicaRecord { replica: self.draw_replica(), node: *node }).collect();
        // An even number of voters is less available than one voter fewer.
        let voters =
            &replicas[..replicas.len() - usize::from(replicas.len().is_multiple_of(2) && !replicas.is_empty())];
        self.origins.extend(replicas.iter().map(|held| (held.replica, Origin { source, voters: voters.to_vec() })));
        ShardRecord { generation, founder: 0, replicas, leaving: Vec::new() }
    }

    /// Keeps the replicas of a record that is being replaced, but for one that goes on under a new id.
    pub(super) fn put_aside(&mut self, shard: u32, record: &ShardRecord, (except, known_index): (u64, u64)) {
        let leaving = record.leaving.iter().map(|left| (left.replica, left.node));
        for (replica, node) in record.replicas.iter().map(|held| (held.replica, held.node)).chain(leaving) {
            let has_opened = self.opened.remove(&replica);
            if let Some(Origin { source: Source::Survivor { replica }, .. }) = self.origins.remove(&replica) {
                self.aside.insert(replica, Aside { shard, node, known_index: 0 });
            } else if has_opened && replica != except {
                self.aside.insert(replica, Aside { shard, node, known_index });
            }
        }
    }

    /// Whether a replica is in no record, and its files are still needed.
    pub fn keeps_files(&self, replica: u64) -> bool {
        self.aside.contains_key(&replica)
            || self.origins.values().any(|origin| origin.source == Source::Survivor { replica })
    }

    pub(super) fn recover_shard(&mut self, recovery: Recovery) -> Result<Reply, Refusal> {
        let Recovery { shard, generation, node, survivor } = recovery;
        if self.level < Level::SECOND {
            return Err(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        let before = self.shards.get(&shard).cloned().ok_or(Refusal::UnknownShard { shard })?;
        if before.generation != generation || survivor.is_some_and(|(replica, _)| !before.knows(replica)) {
            return Err(Refusal::LayoutChanged);
        }
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::UnknownNode { node });
        }
        // The survivor may lack what an earlier recovery has counted on.
        self.aside.values_mut().filter(|aside| aside.shard == shard).for_each(|aside| aside.known_index = 0);
        self.put_aside(shard, &before, survivor.unwrap_or_default());
        let source =
            survivor.map_or(Source::Nothing { index: generation << 33 }, |(replica, _)| Source::Survivor { replica });
        let record = self.seeded(&[node], source, generation + 1);
        // A move of the old group would never end.
        before.leaving.iter().for_each(|left| self.note_end(shard, left.replica, super::MoveState::TakenBack));
        let replica = record.replicas[0].replica;
        self.shards.insert(shard, record);
        Ok(Reply::Replica(replica))
    }
}
