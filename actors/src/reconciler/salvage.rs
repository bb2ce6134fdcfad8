//! A replica that its shard has gone on without contributes its facts as ordinary writes (ADR 0032).
//!
//! Only blocks from behind the index that the shard is known to have are read. They may repeat facts of the shard, and
//! natural keys drop those (P3). The files stay until every part is acknowledged.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tracing::{info, warn};
use trine_store::limits::LineTombstone;
use trine_store::part::PartRef;
use trine_store::shard::{ShardConfig, ShardState, remove_dir};

use crate::context::NodeContext;
use crate::error::PeerError;
use crate::host::device::WalDevice;
use crate::ingest::router::{Haste, Router};
use crate::integrity::ledger::NodeLedger;
use crate::meta::{Aside, Command, LineDeletes, NodeRecord, decode, encode};
use crate::rpc::proto;
use crate::shard::retired_replica::{other, replay};
use crate::shard::{directory, unit_of};

/// Directory of the work, in the data directory.
pub(crate) const WORK_DIR: &str = "salvage";
/// Parts on their way at a time. Few, because the writes of clients come first.
const PARTS_AT_ONCE: usize = 4;
/// Tries of one part, and the pause between them. After them, the replica begins again later.
const TRIES: (u32, Duration) = (10, Duration::from_secs(1));
/// First and longest pause before a replica begins again. It grows, because each try writes the same facts.
const PAUSES: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(3600));
/// Time limit for a member's answer to a node that is none any more.
const PATIENCE: Duration = Duration::from_secs(15);

/// Requests of a node that the cluster has let go. Variants are added at the end only.
#[derive(Debug, Serialize, Deserialize)]
enum Ask {
    /// The replicas of this node that are kept aside.
    List {
        node: u64,
    },
    Write {
        part: Vec<u8>,
    },
    Done {
        replica: u64,
    },
}

type Answer = Result<Vec<(u64, Aside)>, String>;

/// Writes the facts of former replicas.
pub(crate) struct Salvage {
    context: Arc<NodeContext>,
    router: Router,
    ledger: Arc<NodeLedger>,
    /// One replica contributes at a time.
    turn: tokio::sync::Mutex<()>,
}

impl Salvage {
    pub(crate) fn new(context: Arc<NodeContext>, router: Router, ledger: Arc<NodeLedger>) -> Self {
        Self { context, router, ledger, turn: tokio::sync::Mutex::default() }
    }

    /// Contributes a replica of this node that is closed, until the metadata forgets it.
    pub(crate) async fn contribute(self: Arc<Self>, replica: u64) {
        let mut pause = PAUSES.0;
        loop {
            let turn = self.turn.lock().await;
            let Some(aside) = self.context.meta().aside.get(&replica).copied() else { return };
            let written = for_each_part(&self.context, replica, aside, |part| self.write(part)).await;
            let Err(error) = async {
                written?;
                self.done(replica).await
            }
            .await
            else {
                return;
            };
            drop(turn);
            warn!(shard = aside.shard, replica, %error, "a former replica has not contributed all its facts, retrying");
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    /// The facts count as received by this node.
    async fn write(&self, part: Bytes) -> io::Result<()> {
        let tenant = PartRef::decode(&part).map_err(other)?.tenant;
        // Within the cancel window the write fails, so the replica keeps its files and tries again.
        if self.context.meta().tenant_deletions.is_final(tenant) {
            return Ok(());
        }
        let parts = self.router.divide(&part).map_err(other)?;
        let on_their_way = self.ledger.intake.begin(parts.iter().map(|(_, part)| part));
        let outcomes = self.router.write(parts, Haste::AtOnce).await.map_err(other)?;
        on_their_way.acknowledge(&outcomes);
        match outcomes.iter().any(|outcome| outcome.over_limit.is_some()) {
            true => Err(io::Error::other("a tenant is at its limit of active series or streams; raise it")),
            false => Ok(()),
        }
    }

    /// No deletion waits for a node that has left. So its part may belong to an earlier tenant of a released name.
    async fn write_for_former_node(&self, part: Bytes) -> io::Result<()> {
        let tenant = PartRef::decode(&part).map_err(other)?.tenant;
        let Some(ended_ms) = self.context.meta().tenant_deletions.end_of_former_ms(tenant) else {
            return self.write(part).await;
        };
        let Some(rest) = facts_since(&part, ended_ms)? else { return Ok(()) };
        self.write(rest).await
    }

    async fn done(&self, replica: u64) -> io::Result<()> {
        self.context.meta_command(&Command::Contributed { replica }).await.map(drop).map_err(other)
    }

    /// Answers an encoded request of a node that is no member any more.
    pub(crate) async fn answer(&self, ask: &[u8]) -> Vec<u8> {
        let answer = match decode("request", ask) {
            Ok(Ask::List { node }) => {
                Ok(self.context.meta().aside.clone().into_iter().filter(|(_, aside)| aside.node == node).collect())
            }
            Ok(Ask::Write { part }) => self.write_for_former_node(part.into()).await.map(|()| Vec::new()),
            Ok(Ask::Done { replica }) => self.done(replica).await.map(|()| Vec::new()),
            Err(error) => Err(other(error)),
        };
        encode::<Answer>(&answer.map_err(|error| error.to_string()))
    }
}

/// Cuts a part to its facts from a Unix ms on. `None` if it has none.
fn facts_since(bytes: &Bytes, time_ms: u64) -> io::Result<Option<Bytes>> {
    let part = PartRef::decode(bytes).map_err(other)?;
    let cutoff = i64::try_from(time_ms).unwrap_or(i64::MAX).saturating_mul(unit_of(part.signal));
    Ok(match part.without_expired(cutoff).map_err(other)? {
        Some((rest, _)) if rest.positions.is_empty() => None,
        Some((rest, _)) => Some(rest.part.into()),
        // Metadata has no time.
        None if part.defs.is_empty() => None,
        None => Some(bytes.clone()),
    })
}

/// Hands the facts of this node's former replicas to the first of `members` that answers. The log must be open.
pub(crate) async fn hand_over(context: &NodeContext, members: &[NodeRecord]) -> io::Result<()> {
    let me = context.node_id();
    for member in members.iter().filter(|member| member.id != me) {
        let Ok(client) = context.peers.connect(&context.address_of(member)) else { continue };
        let call = |ask: Ask| {
            let to = Some(proto::Addressed { cluster: context.cluster_id(), target_node: member.id });
            let (mut client, request) = (client.clone(), proto::StepRequest { to, step: encode(&ask).into() });
            async move {
                let reply = match tokio::time::timeout(PATIENCE, client.contribute(request)).await.map_err(other)? {
                    // A cluster with a node of the first release has recovered no shard.
                    Err(status) if status.code() == tonic::Code::Unimplemented => return Ok(Vec::new()),
                    reply => reply.map_err(|status| other(PeerError::from(status)))?.into_inner(),
                };
                decode::<Answer>("answer", &reply.done).map_err(other)?.map_err(io::Error::other)
            }
        };
        let Ok(replicas) = call(Ask::List { node: me }).await else { continue };
        for (replica, aside) in replicas {
            let write = |part: Bytes| {
                let written = call(Ask::Write { part: part.into() });
                async move { written.await.map(drop) }
            };
            for_each_part(context, replica, aside, write).await?;
            call(Ask::Done { replica }).await?;
        }
        return Ok(());
    }
    Err(io::Error::other("no member of the cluster answers"))
}

/// Gives `write` each part of a former replica until it succeeds, but not for ever.
async fn for_each_part<F: Future<Output = io::Result<()>>>(
    context: &NodeContext,
    replica: u64,
    aside: Aside,
    write: impl Fn(Bytes) -> F,
) -> io::Result<()> {
    let device = WalDevice(context.wal().ok_or_else(|| io::Error::other("the log is not open"))?.clone());
    let data_dir = context.config.data_dir.clone();
    let config = ShardConfig { objects: Some(context.cold.clone()), ..ShardConfig::default() };
    let deletes = context.meta().line_deletes.clone();
    let (parts, read) = mpsc::channel(PARTS_AT_ONCE);
    let reading = tokio::task::spawn_blocking(move || {
        let work = data_dir.join(WORK_DIR).join(replica.to_string());
        let mut send =
            |part: Vec<u8>| parts.blocking_send(Bytes::from(part)).map_err(|_| io::Error::other("cancelled"));
        remove_dir(&work).map_err(other)?;
        let done = read_parts(&data_dir, (replica, aside), (&device, config), work.clone(), &deletes, &mut send);
        remove_dir(&work).map_err(other).and(done)
    });
    let write = &write;
    let writes = ReceiverStream::new(read).map(|part| async move {
        for _ in 1..TRIES.0 {
            if write(part.clone()).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(TRIES.1).await;
        }
        write(part).await
    });
    let written =
        writes.buffer_unordered(PARTS_AT_ONCE).try_fold(0_u64, |count, ()| async move { Ok(count + 1) }).await;
    let read = reading.await.map_err(other)?;
    let parts = written?;
    read.inspect(|()| info!(shard = aside.shard, replica, parts, "a former replica has contributed its facts"))
}

fn read_parts(
    data_dir: &Path,
    (replica, aside): (u64, Aside),
    (device, config): (&WalDevice, ShardConfig),
    work: PathBuf,
    deletes: &LineDeletes,
    send: &mut dyn FnMut(Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    let dir = directory(data_dir, aside.shard, replica);
    if !dir.try_exists()? {
        // Without a log, the node has lost the replica and kept its own identity.
        let advice = format!("{} is missing; move it back from the quarantine if it is there", dir.display());
        return if device.0.streams().contains(&replica) { Err(io::Error::other(advice)) } else { Ok(()) };
    }

    let replayed = replay(data_dir, (aside.shard, replica), (device, config.clone()), &work)?;
    let index = replayed.index() + 1;
    let mut manifest = replayed.finish(index).map_err(other)?;
    manifest.blocks.retain(|block| block.made_at > aside.known_index);
    // A split in this log may never have reached the cluster, so the facts of both halves count.
    manifest.limits.share = None;
    // The replica may have missed these requests, and would bring their traces back.
    for delete in deletes.removed_traces() {
        manifest.limits.lines.tombstones.put(LineTombstone { delete, removes_at: Some(index) });
    }
    let (blocks, damaged) = config.opener().open(&work, &manifest.blocks).map_err(other)?;
    let view = ShardState::new(aside.shard, config, Some((manifest, blocks))).view().without_lost();
    view.for_each_part(trine_query::logql::local::line_test, send)?;
    // The sound blocks have contributed. The files stay, because an operator may still mend the others.
    damaged.into_iter().next().map_or(Ok(()), |damage| Err(other(damage)))
}

#[cfg(test)]
mod tests {
    use trine_store::model::{Labels, Signal};
    use trine_store::part::RowsPartBuilder;

    use super::*;

    #[test]
    fn a_part_loses_the_facts_from_before_the_end_of_a_tenant() {
        let key = Labels::from_pairs([("app", "x")]).unwrap();
        let mut part = RowsPartBuilder::new(Signal::Logs, "a");
        let stream = part.stream(1, key.as_bytes());
        for time_ns in [2_000_000, 4_000_000] {
            part.row(stream, time_ns, b"x", std::iter::empty());
        }
        let part = Bytes::from(part.finish());
        for (time_ms, expected) in [(1, Some(2_000_000)), (3, Some(4_000_000)), (5, None)] {
            let rest = facts_since(&part, time_ms).unwrap();
            let oldest = rest.as_ref().map(|rest| PartRef::decode(rest).unwrap().oldest_time().unwrap());
            assert_eq!(oldest, expected, "from {time_ms} ms on");
        }
    }
}
