//! The metadata store of a node that does not run: its log read back, and a new store made that goes on from a state.
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use bytes::Bytes;
use openraft::vote::RaftLeaderId;

use super::witness;
use super::{IDENTITY_KEY, Identity, entry_key, mark_key, open_database, open_unchecked, own, sync_directory};
use crate::device::Mark;
use crate::error::Error;
use crate::ids::{GroupId, NodeId, Position, ReplicaId};
use crate::machine::Committed;
use crate::record::{decode_entry, decode_vote, encode_position, encode_vote, invalid};
use crate::state_machine::committed;
use crate::type_config::{LeaderId, Vote, to_log_id};

/// A store's log as it is on disk.
#[derive(Clone, Debug, Default)]
pub struct StoredLog {
    /// Cluster and replica that the store names as its owner.
    pub cluster: String,
    pub replica: Option<u64>,
    /// The greatest term that the replica has voted in or holds an entry of.
    pub term: u64,
    /// All entries before the first damage, known to be committed or not.
    pub entries: Vec<Committed>,
    /// The reason if the store may lack acknowledged entries.
    pub damage: Option<String>,
}

/// Reads as much as it can of a metadata store that is not open.
pub fn read_stored_log(dir: &Path) -> Result<StoredLog, Error> {
    super::access::check(dir)?;
    let mut log = StoredLog::default();
    if !dir.join("db").exists() {
        return Ok(StoredLog { damage: Some("the log is missing".to_owned()), ..log });
    }
    let owner = own(dir)?;
    let read = catch_unwind(AssertUnwindSafe(|| read_into(dir, &mut log)));
    drop(owner);
    log.damage = match read {
        Ok(Ok(replica)) => super::check_store(dir, &log.cluster, replica).err().map(|error| error.to_string()),
        Ok(Err(error)) => Some(format!("the log is damaged: {error}")),
        Err(_) => Some("the log is damaged: sled panicked".to_owned()),
    };
    Ok(log)
}

fn read_into(dir: &Path, log: &mut StoredLog) -> io::Result<ReplicaId> {
    let db = open_unchecked(dir)?;
    let identity = db.get(IDENTITY_KEY)?.and_then(|bytes| Identity::decode(&bytes));
    let identity = identity.ok_or_else(|| io::Error::other("the log has no identity"))?;
    (log.cluster, log.replica) = (identity.cluster, Some(identity.replica.0));
    for pair in db.range(entry_key(0)..=entry_key(u64::MAX)) {
        let entry = committed(&decode_entry(Bytes::copy_from_slice(&pair?.1)).map_err(invalid)?);
        log.term = log.term.max(entry.position.term);
        log.entries.push(entry);
    }
    if let Some(vote) = db.get(mark_key(Mark::Vote))? {
        log.term = log.term.max(decode_vote(Bytes::copy_from_slice(&vote)).map_err(invalid)?.leader_id.term);
    }
    Ok(identity.replica)
}

/// Makes the store of a replica that begins at `at`: its log is purged up to there, and it has voted for itself in that term.
/// `dir` must not exist. Durable on return.
pub fn create_store(dir: &Path, cluster: &str, replica: ReplicaId, at: Position) -> Result<(), Error> {
    let broken = |error: &dyn std::fmt::Display| Error::Broken(format!("{}: {error}", dir.display()));
    if dir.exists() {
        return Err(broken(&"it exists"));
    }
    let identity = Identity { cluster: cluster.to_owned(), group: GroupId(0), replica };
    let (db, mut files, _owner, mut witness) = open_database(dir, &identity)?;
    let vote = Vote { leader_id: LeaderId::new(at.term, replica.0), committed: false };
    let mut batch = sled::Batch::default();
    batch.insert(&mark_key(Mark::Vote), encode_vote(&vote).as_ref());
    batch.insert(&mark_key(Mark::Purged), encode_position(Some(&to_log_id(&at))).as_ref());
    batch.insert(witness::KEY, &witness.next());
    db.apply_batch(batch).map_err(|e| broken(&e))?;
    files.sync(&db).and_then(|()| witness.synced()).and_then(|()| sync_directory(dir)).map_err(|e| broken(&e))
}

/// The membership of a group with one voter, as machines keep it.
pub fn sole_voter(replica: ReplicaId, node: NodeId) -> Result<Bytes, Error> {
    crate::outside::first_voters([(replica, node)].into_iter())
}
