//! The files that a data directory has left of its cluster, when its identity or metadata cannot be trusted.
//!
//! Releases up to 0.3.0 moved them into quarantine and overwrote the identity without asking any other node.
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use tracing::warn;
use trine_raft::{Payload, StoredLog, read_stored_log};

use crate::error::{Error, RecoverError, io_error};
use crate::host::healing::{Healing, Kind, QUARANTINE_DIR, Reason, Record, State};
use crate::host::identity::Identity;
use crate::meta::{Command, Export, MetaState, decode, read_export, read_spare};

/// Directories with a node's part of its cluster.
pub(crate) const OF_A_CLUSTER: [&str; 3] = ["shards", "wal", "meta"];
/// Directory in which a recovery prepares the new metadata.
pub(super) const RECOVERED_DIR: &str = "meta.recovered";

pub(crate) struct Remains {
    data_dir: PathBuf,
    /// `None` if the file is missing or damaged.
    identity: Option<Identity>,
    /// The record under which an earlier release has put the files away, if the node has joined no cluster since.
    quarantined: Option<Record>,
}

impl Remains {
    pub(crate) fn find(data_dir: &Path) -> Result<Self, Error> {
        let identity = match Identity::load(data_dir) {
            Err(Error::Identity { .. }) => None,
            loaded => loaded?,
        };
        let mut quarantined = None;
        if identity.as_ref().is_some_and(|identity| !identity.rejoin.is_empty()) {
            let healing = Healing::open(data_dir).map_err(io_error("open the quarantine in", data_dir))?;
            quarantined = healing.records().into_iter().rfind(has_all_data);
        }
        Ok(Self { data_dir: data_dir.to_owned(), identity, quarantined })
    }

    /// The place of one of [`OF_A_CLUSTER`].
    fn path(&self, name: &str) -> PathBuf {
        let kept = self.quarantined.as_ref().map(|record| self.data_dir.join(QUARANTINE_DIR).join(&record.kept));
        kept.map(|kept| kept.join(name)).filter(|path| path.exists()).unwrap_or_else(|| self.data_dir.join(name))
    }

    /// Shard and id of each replica that has a directory, oldest first.
    pub(crate) fn replicas(&self) -> Result<Vec<(u32, u64)>, Error> {
        let dir = self.path("shards");
        let entries = match fs::read_dir(&dir).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            entries => entries.map_err(io_error("read", &dir))?,
        };
        let ids = |entry: &fs::DirEntry| {
            let name = entry.file_name();
            let (shard, replica) = name.to_str()?.split_once('-')?;
            Some((shard.parse().ok()?, replica.parse().ok()?))
        };
        let mut replicas: Vec<(u32, u64)> = entries.iter().filter_map(ids).collect();
        replicas.sort_by_key(|(_, replica)| *replica);
        Ok(replicas)
    }

    /// The newest sound export with all entries that follow it in the log, and that log. The state is empty without any.
    pub(crate) fn metadata(&self) -> Result<(Export, StoredLog), Error> {
        let dir = self.path("meta");
        let mut copies = Vec::new();
        for copy in [read_export(&dir), read_spare(&self.data_dir), read_export(&self.data_dir.join(RECOVERED_DIR))] {
            match copy {
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
                copy => copies.extend(copy.map_err(io_error("read the metadata in", &dir))?),
            }
        }
        let mut export = copies.into_iter().max_by_key(|copy| copy.position.map(|at| at.2)).unwrap_or_default();
        let mut log = read_stored_log(&dir.join("log")).map_err(RecoverError::Log)?;
        if export.state.cluster.is_empty() || export.state.cluster == log.cluster {
            apply_log(&mut export, &mut log);
        }
        Ok((export, log))
    }

    /// The identity that the node had as a member. Without its file, `state` tells the owner of the replicas on this disk.
    pub(crate) fn former_identity(&self, state: &MetaState, log: &StoredLog) -> Result<Option<Identity>, Error> {
        if let Some(identity) = self.identity.as_ref().filter(|identity| !identity.cluster.is_empty()) {
            return Ok(Some(identity.clone()));
        }
        let member = |node_id, name: &str, cluster: &str| Identity {
            node_id,
            node_name: name.to_owned(),
            cluster: cluster.to_owned(),
            meta_replica: log.replica.or(state.meta.on_node(node_id).map(|held| held.replica)).unwrap_or(0),
            meta_opened: true,
            rejoin: String::new(),
        };
        if let (Some((node, cluster)), Some(identity)) = (self.noted_ids(), &self.identity) {
            return Ok(Some(member(node, &identity.node_name, cluster)));
        }
        let here: Vec<u64> = self.replicas()?.into_iter().map(|(_, replica)| replica).chain(log.replica).collect();
        let held = state.records().flat_map(|(_, record)| &record.replicas).find(|held| here.contains(&held.replica));
        Ok(held.and_then(|held| state.nodes.get(&held.node)).map(|node| member(node.id, &node.name, &state.cluster)))
    }

    /// Node and cluster of the overwritten identity. Releases up to 0.3.0 have kept them only in this sentence.
    fn noted_ids(&self) -> Option<(u64, &str)> {
        let (_, ids) = self.quarantined.as_ref()?.detail.rsplit_once("; this was node ")?;
        let (node, rest) = ids.split_once(" of cluster ")?;
        Some((node.parse().ok()?, rest.split(';').next()?))
    }

    /// Undoes the quarantine of an earlier release. It can be repeated after a crash.
    pub(crate) fn take_back(&self, healing: &Healing) -> Result<(), Error> {
        let Some(record) = &self.quarantined else { return Ok(()) };
        warn!(id = record.id, "taking this node's data back from quarantine, because no cluster has replaced it");
        for name in OF_A_CLUSTER {
            let (from, to) = (self.path(name), self.data_dir.join(name));
            if from != to {
                // The node has begun an empty log while it waited.
                healing.quarantine(record.id, &to).map_err(io_error("quarantine", &to))?;
                fs::rename(&from, &to).map_err(io_error("move", &from))?;
            }
        }
        fs::File::open(&self.data_dir).and_then(|dir| dir.sync_all()).map_err(io_error("sync", &self.data_dir))?;
        if self.noted_ids().is_some() {
            let (export, log) = self.metadata()?;
            self.former_identity(&export.state, &log)?.map_or(Ok(()), |identity| identity.save(&self.data_dir))?;
        }
        healing.update(record.id, State::Healed, "its files were taken back from quarantine");
        Ok(())
    }
}

fn has_all_data(record: &Record) -> bool {
    let is_other =
        matches!(record.reason, Reason::Superseded | Reason::MajorityLost | Reason::NotAMember | Reason::RecordLost);
    record.kind == Kind::Metadata && record.state != State::Healed && !is_other
}

/// Applies the entries that follow the export without a gap. Each may have been acknowledged, committed here or not.
fn apply_log(export: &mut Export, log: &mut StoredLog) {
    for entry in std::mem::take(&mut log.entries) {
        let (term, next) = export.position.map_or((0, 0), |(term, _, index)| (term, index + 1));
        let at = entry.position;
        if at.index < next {
            continue;
        }
        if at.index > next || at.term < term {
            log.damage.get_or_insert_with(|| format!("the log lacks entry {next}"));
            return;
        }
        export.position = Some((at.term, at.leader, at.index));
        if let Payload::Normal(bytes) = entry.payload
            && let Ok(command) = decode::<Command>("command", &bytes)
        {
            drop(export.state.apply(command));
        }
    }
}
