//! Offline: makes one copy of the metadata the only one, after a majority of its replicas is lost or damaged.
//!
//! The copy goes on under a new replica id, as the only voter, at a position above all that it knows, in a term above
//! all that it voted in: no old replica of the group can be taken for a member of it. Ids that the lost replicas may
//! have given away since are skipped. The old store is kept in quarantine. Nodes that survive notice at their next
//! start that their replica of the metadata belongs to the past, and are given new ones (see `cluster::boot`).
mod layout;

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File, TryLockError};
use std::path::Path;

use trine_raft::{NodeId, Position, ReplicaId, create_store, sole_voter};

use super::remains::{RECOVERED_DIR, Remains};
use crate::error::{Error, RecoverError, io_error};
use crate::host::healing::{Found, Healing, Kind, Reason, State};
use crate::host::identity::Identity;
use crate::host::level::shut_older_releases_out;
use crate::host::owner::Owner;
use crate::meta::{Export, ReplicaRecord, SPARE_FILE, ShardRecord, decode_export, write_export};

/// Ids skipped, since lost replicas of the metadata may have given them away.
const IDS_SKIPPED: u64 = 1 << 32;

/// Time beyond now for which the lost replicas may have settled the places of log entries: a day, in ns.
const HORIZON_SKIPPED_NS: i64 = 24 * 3600 * 1_000_000_000;

/// Metadata that would be recovered.
#[derive(Clone, Debug)]
pub struct Plan {
    export: Export,
    /// A term that nothing in the copy is above of.
    term: u64,
    /// The reason if the node has applied entries that the copy may lack.
    gap: Option<String>,
}

impl Plan {
    /// The plan of an exported file.
    pub fn of_export(bytes: &[u8]) -> Result<Self, Error> {
        let export = decode_export(bytes).map_err(RecoverError::Export)?;
        Ok(Self {
            term: export.position.map_or(0, |p| p.0),
            export,
            gap: Some("the copy is an exported file".to_owned()),
        })
    }

    /// The warning where this plan knows less than `own`, what the data directory has.
    pub fn is_older_than(&self, own: &Self) -> Option<String> {
        let at = |plan: &Self| plan.export.position.map_or(0, |p| p.2);
        let (from, here) = (at(self), at(own));
        (from < here).then(|| {
            format!("the export ends at entry {from}, the node's own copy at entry {here}: what is between would be forgotten")
        })
    }

    /// The reason if the copy may lack changes that this node had.
    pub fn gap(&self) -> Option<&str> {
        self.gap.as_deref()
    }

    /// Id of the cluster.
    pub fn cluster(&self) -> &str {
        &self.export.state.cluster
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = &self.export.state;
        let names: Vec<&str> = state.nodes.values().map(|n| n.name.as_str()).collect();
        let at = self.export.position.map_or(0, |p| p.2);
        write!(
            f,
            "metadata of cluster {} at entry {at}: {} shards; nodes {}",
            state.cluster,
            state.shards.len(),
            names.join(", ")
        )
    }
}

/// Reads what a data directory, or an exported file, knows of the metadata. Changes nothing.
pub async fn read_plan(data_dir: &Path, from: Option<&Path>) -> Result<Plan, Error> {
    let (data_dir, from) = (data_dir.to_owned(), from.map(Path::to_owned));
    blocking(move || {
        let _stopped = lock(&data_dir)?;
        let remains = Remains::find(&data_dir)?;
        let plan = match &from {
            Some(path) => Plan::of_export(&fs::read(path).map_err(io_error("read the export", path))?)?,
            None => {
                let (export, log) = remains.metadata()?;
                Plan { term: log.term.max(export.position.map_or(0, |p| p.0)), export, gap: log.damage }
            }
        };
        plan.member(&remains, &data_dir).map(|_| plan)
    })
    .await
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.map_err(|_| Error::Panicked { what: "the metadata" })?
}

impl Plan {
    /// The identity that the node had in this cluster.
    fn member(&self, remains: &Remains, data_dir: &Path) -> Result<Identity, Error> {
        let (path, copy) = (data_dir.display().to_string(), self.cluster().to_owned());
        match remains.former_identity(&self.export.state, &Default::default())? {
            None if remains.replicas()?.is_empty() => Err(RecoverError::NoCluster { path }.into()),
            _ if copy.is_empty() => Err(RecoverError::NoCopy { path }.into()),
            None => Err(RecoverError::NoCluster { path }.into()),
            Some(identity) if identity.cluster == copy => Ok(identity),
            Some(identity) => Err(RecoverError::OtherCluster { copy, node: identity.cluster }.into()),
        }
    }

    /// The state as it goes on, with this node's new replica as the only one of the metadata.
    fn become_sole(mut self, node: u64, now_ns: i64) -> Result<(Export, Position), Error> {
        let state = &mut self.export.state;
        if !state.nodes.contains_key(&node) {
            return Err(RecoverError::UnknownNode { node }.into());
        }
        let mut known: BTreeSet<u64> = state.opened.range(state.next_replica..).copied().collect();
        let replica =
            known.last().unwrap_or(&state.next_replica).checked_add(IDS_SKIPPED).ok_or(RecoverError::NoIds)?;
        known.insert(replica);
        for id in known {
            state.unknown_replicas.extend((state.next_replica < id).then_some((state.next_replica, id)));
            state.next_replica = id + 1;
        }
        // Lost replicas may have settled more than this copy knows of, up to about now: no spread begins in what they
        // settled.
        state.places.settle_for_recovery(now_ns.saturating_add(HORIZON_SKIPPED_NS));
        state.meta = ShardRecord {
            generation: state.meta.generation + 1,
            founder: replica,
            replicas: vec![ReplicaRecord { replica, node }],
            leaving: Vec::new(),
        };
        let index = self.export.position.map_or(0, |p| p.2) + 1;
        let at = Position { term: self.term + 1, leader: replica, index };
        let triple = (at.term, at.leader, at.index);
        let membership = sole_voter(ReplicaId(replica), NodeId(node)).map_err(RecoverError::Store)?;
        self.export.position = Some(triple);
        self.export.membership = Some((triple, membership.to_vec()));
        Ok((self.export, at))
    }
}

/// Makes `plan` the metadata of the node in `data_dir`, with it as the only voter. `confirmed` must name the cluster.
pub async fn recover_metadata(data_dir: &Path, plan: Plan, confirmed: &str) -> Result<(), Error> {
    if confirmed != plan.cluster() {
        let (cluster, confirmed) = (plan.cluster().to_owned(), confirmed.to_owned());
        return Err(RecoverError::NotConfirmed { cluster, confirmed }.into());
    }
    let data_dir = data_dir.to_owned();
    blocking(move || {
        let _stopped = lock(&data_dir)?;
        let healing = Healing::open(&data_dir).map_err(io_error("open the quarantine in", &data_dir))?;
        let owned = ["identity", "wal"].map(|name| data_dir.join(name)).into_iter().find(|path| path.exists());
        let owner = Owner::of(owned.as_ref().unwrap_or(&data_dir)).map_err(io_error("read the owner of", &data_dir))?;
        let recovered = recover(&data_dir, plan, &healing);
        recovered.and(owner.take(&data_dir).map_err(io_error("give the new files to the owner of", &data_dir)))
    })
    .await
}

fn recover(data_dir: &Path, mut plan: Plan, healing: &Healing) -> Result<(), Error> {
    let remains = Remains::find(data_dir)?;
    let mut identity = plan.member(&remains, data_dir)?;
    remains.take_back(healing)?;
    if plan.gap.is_some() {
        layout::catch_up(&mut plan.export.state, data_dir, &remains.replicas()?)?;
    }
    let (export, at) = plan.become_sole(identity.node_id, crate::host::clock::unix_ns())?;
    let (dir, new) = (data_dir.join("meta"), data_dir.join(RECOVERED_DIR));
    // After an interrupted recovery, the export beside this log may be the only one.
    let log = new.join("log");
    if log.exists() {
        fs::remove_dir_all(&log).map_err(io_error("remove", &log))?;
    }
    fs::create_dir_all(&new).map_err(io_error("create", &new))?;
    write_export(&new, &export).map_err(io_error("write the metadata in", &new))?;
    create_store(&log, &identity.cluster, ReplicaId(at.leader), at).map_err(RecoverError::Store)?;
    let id = healing.found(Found {
        kind: Kind::Metadata,
        shard: None,
        what: format!("metadata replica {}", identity.meta_replica),
        reason: Reason::MajorityLost,
        detail: "an operator made this copy the only one".into(),
    });
    // The identity last: until then the old store, back in its place, is still this node's.
    for old in [&dir, &data_dir.join(SPARE_FILE)] {
        healing.quarantine(id, old).map_err(io_error("quarantine", old))?;
    }
    fs::rename(&new, &dir).map_err(io_error("rename", &new))?;
    (identity.meta_replica, identity.meta_opened) = (at.leader, false);
    identity.save(data_dir)?;
    let closed = shut_older_releases_out(data_dir, export.state.level.number());
    closed.map_err(io_error("close to older releases", data_dir))?;
    for record in healing.records() {
        if record.kind == Kind::Metadata && record.state == State::Quarantined {
            healing.update(record.id, State::Healed, format!("metadata replica {} goes on as the only one", at.leader));
        }
    }
    Ok(())
}

/// Keeps the node of `data_dir` from starting while the returned file is open; fails if the node runs.
fn lock(data_dir: &Path) -> Result<File, Error> {
    let dir = File::open(data_dir).map_err(io_error("open", data_dir))?;
    // Some file systems cannot lock a directory, so the lock of the log counts, too.
    let log = File::open(data_dir.join("wal/lock")).ok();
    if log.iter().chain([&dir]).any(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock))) {
        return Err(RecoverError::Running { path: data_dir.display().to_string() }.into());
    }
    Ok(dir)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use trine_raft::{GroupId, Multi, MultiConfig, PeerBook, Storage};

    use super::*;
    use crate::meta::{Command, MetaMachine, NodeRecord, encode};

    fn node(id: u64) -> NodeRecord {
        let s = String::new;
        NodeRecord { id, name: format!("n{id}"), rpc: s(), http: s(), zone: s(), version: s() }
    }

    async fn open(dir: &Path, node: u64, replica: u64) -> (Multi, trine_raft::Group, Arc<MetaMachine>) {
        let multi = Multi::start(MultiConfig::new("c", NodeId(node)), Arc::new(PeerBook::new())).unwrap();
        let machine = Arc::new(MetaMachine::open(&dir.join("meta")).unwrap());
        let storage = Storage::Sled(dir.join("meta/log"));
        let group = multi.open(GroupId(0), ReplicaId(replica), storage, machine.clone()).await.unwrap();
        (multi, group, machine)
    }

    /// A node that had one vote of three, the other two lost.
    async fn survivor(dir: &Path) {
        let mut identity = Identity::load_or_create(dir, "n1").unwrap();
        (identity.node_id, identity.cluster, identity.meta_replica, identity.meta_opened) = (1, "c".into(), 1, true);
        identity.save(dir).unwrap();
        fs::create_dir_all(dir.join("meta")).unwrap();
        let (multi, group, _) = open(dir, 1, 1).await;
        group.initialize([(ReplicaId(1), NodeId(1))].into()).await.unwrap();
        group.watch().wait_for(|s| s.is_leader).await.unwrap();
        let create = Command::CreateCluster { cluster: "c".into(), founder: node(1), meta_replica: 1, shards_count: 4 };
        for command in [create, Command::UpsertNode(node(2)), Command::UpsertNode(node(3))] {
            group.propose(encode(&command).into()).unwrap().await.unwrap();
        }
        multi.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_surviving_copy_leads_alone_and_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        survivor(dir.path()).await;
        let plan = read_plan(dir.path(), None).await.unwrap();
        assert_eq!((plan.cluster(), plan.export.state.nodes.len()), ("c", 3));
        let older = Plan { export: Export { position: Some((1, 1, 2)), ..plan.export.clone() }, ..plan.clone() };
        let said = older.is_older_than(&plan).unwrap();
        assert!(said.contains("ends at entry 2, the node's own copy at entry"), "{said}");
        assert_eq!((plan.is_older_than(&plan), plan.is_older_than(&older)), (None, None));
        let other = recover_metadata(dir.path(), plan.clone(), "d").await;
        assert!(other.is_err() && dir.path().join("meta/log").exists(), "another cluster's name does nothing");
        // Root recovers the metadata of a node that runs as another user.
        if rustix::process::geteuid().is_root() {
            std::os::unix::fs::chown(dir.path().join("identity"), Some(65534), Some(65534)).unwrap();
        }
        let owner = Owner::of(&dir.path().join("identity")).unwrap();
        recover_metadata(dir.path(), plan, "c").await.unwrap();
        for made in ["identity", "meta", "meta/log/db", "quarantine/000001/meta"] {
            assert_eq!(Owner::of(&dir.path().join(made)).unwrap(), owner, "{made}");
        }
        let identity = Identity::read(dir.path()).unwrap();
        assert!(identity.meta_replica > IDS_SKIPPED);
        let (multi, group, machine) = open(dir.path(), 1, identity.meta_replica).await;
        let led = tokio::time::timeout(std::time::Duration::from_secs(20), async {
            group.watch().wait_for(|s| s.is_leader).await.map(drop)
        });
        led.await.unwrap().unwrap();
        group.propose(encode(&Command::UpsertNode(node(4))).into()).unwrap().await.unwrap();
        let state = machine.watch().borrow().clone();
        assert_eq!((state.nodes.len(), state.shards.len(), state.meta.replicas.len()), (4, 4, 1));
        assert!(state.is_gone(1), "the old replica of the metadata");
        assert!(!state.is_gone(identity.meta_replica - 1), "what may have been given away is left alone");
        multi.stop().await;
        assert!(dir.path().join("quarantine/000001/meta/log").exists());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nothing_is_recovered_below_a_running_node() {
        let dir = tempfile::tempdir().unwrap();
        survivor(dir.path()).await;
        let plan = read_plan(dir.path(), None).await.unwrap();
        fs::create_dir(dir.path().join("wal")).unwrap();
        let running = File::create(dir.path().join("wal/lock")).unwrap();
        running.try_lock().unwrap();
        for refused in
            [read_plan(dir.path(), None).await.map(drop), recover_metadata(dir.path(), plan.clone(), "c").await]
        {
            assert!(matches!(refused, Err(Error::Recover(RecoverError::Running { .. }))), "{refused:?}");
        }
        drop(running);
        recover_metadata(dir.path(), plan, "c").await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_export_replaces_a_damaged_store() {
        let dir = tempfile::tempdir().unwrap();
        survivor(dir.path()).await;
        let plan = read_plan(dir.path(), None).await.unwrap();
        let backup = dir.path().join("backup");
        fs::write(&backup, crate::meta::encode_export(&plan.export)).unwrap();
        fs::write(dir.path().join("meta/log/db"), b"nothing").unwrap();
        assert!(read_plan(dir.path(), None).await.is_err());
        let plan = read_plan(dir.path(), Some(&backup)).await.unwrap();
        recover_metadata(dir.path(), plan, "c").await.unwrap();
        assert!(read_plan(dir.path(), None).await.is_ok());
        fs::write(&backup, b"TRNX").unwrap();
        assert!(read_plan(dir.path(), Some(&backup)).await.is_err());
    }
}
