//! The tails of all shards that a node leads, as one object. Each write to a bucket costs money.
//!
//! A shard's tail is the one that reaches furthest, among those of all nodes and its own file.

use std::collections::BTreeMap;
use std::path::Path;

use trine_store::codec::{Reader, put_bytes, put_uvarint};

use super::directory::Directory;
use super::error::BackupError;
use super::tail::Tail;

pub(super) const PREFIX: &str = "node-";
const START: &[u8] = b"TRNT\x01";
/// Tails beyond this size get files of their own, because each replica of a restore reads the whole object.
const BYTES_MAX: usize = 2 << 20;

/// The end index and the encoded tail of each shard.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeTails(BTreeMap<u32, (u64, Vec<u8>)>);

impl NodeTails {
    /// Takes a tail, or writes it as a file of its own.
    pub(crate) fn add(&mut self, directory: &Directory, tail: &Tail) -> Result<(), BackupError> {
        let path = directory.tail(tail.log.shard);
        let bytes = tail.encode().map_err(BackupError::io("compress", &path))?;
        let held: usize = self.0.values().map(|(_, bytes)| bytes.len()).sum();
        if directory.bucket().is_none() || held + bytes.len() > BYTES_MAX {
            return directory.write(&path, &bytes);
        }
        self.0.insert(tail.log.shard, (tail.log.end_index(), bytes));
        Ok(())
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = START.to_vec();
        for (shard, (end, tail)) in &self.0 {
            put_uvarint(&mut out, u64::from(*shard));
            put_uvarint(&mut out, *end);
            put_bytes(&mut out, tail);
        }
        out.extend(crc32fast::hash(&out).to_le_bytes());
        out
    }

    pub(super) fn decode(path: &Path, bytes: &[u8]) -> Result<Self, BackupError> {
        let checked = bytes.split_last_chunk().filter(|(body, crc)| crc32fast::hash(body).to_le_bytes() == **crc);
        let body = checked.and_then(|(body, _)| body.strip_prefix(START));
        let mut r =
            Reader::new(body.ok_or_else(|| BackupError::damaged(path, "its checksum or version does not match"))?);
        let damaged = |error| BackupError::damaged(path, error);
        let mut tails = Self::default();
        while !r.is_empty() {
            let shard = r.uvarint_u32("shard").map_err(damaged)?;
            tails
                .0
                .insert(shard, (r.uvarint("end index").map_err(damaged)?, r.bytes("tail").map_err(damaged)?.to_vec()));
        }
        Ok(tails)
    }
}

impl Directory {
    /// Replaces a node's object. Tails that leave it go into their own files first, because their next leader may be late.
    pub(crate) fn write_node_tails(&self, node: u64, tails: &NodeTails) -> Result<(), BackupError> {
        if self.bucket().is_none() {
            return Ok(());
        }
        let path = self.tails().join(format!("{PREFIX}{node}"));
        let before = BackupError::unless_outage(self.read_node_tails(&path))?;
        for (shard, (end, tail)) in
            before.iter().flat_map(|before| &before.0).filter(|(shard, _)| !tails.0.contains_key(shard))
        {
            let own = BackupError::unless_outage(self.read_tail(*shard))?.unwrap_or_default();
            if own.is_none_or(|own| own.log.end_index() < *end) {
                self.write(&self.tail(*shard), tail)?;
            }
        }
        if before.is_ok_and(|before| before == *tails) { Ok(()) } else { self.write(&path, &tails.encode()) }
    }

    pub(super) fn read_node_tails(&self, path: &Path) -> Result<NodeTails, BackupError> {
        Ok(self.try_read(path, |bytes| NodeTails::decode(path, bytes))?.unwrap_or_default())
    }

    /// The furthest tail of each shard in the objects of all nodes.
    pub(super) fn all_node_tails(&self) -> Result<NodeTails, BackupError> {
        let mut names = self.names(&self.tails())?;
        names.retain(|name| name.starts_with(PREFIX));
        let of_nodes = self.map(&names, |name| self.read_node_tails(&self.tails().join(name)))?;
        let mut all = NodeTails::default();
        for (shard, tail) in of_nodes.into_iter().flat_map(|tails| tails.0) {
            if all.0.get(&shard).is_none_or(|known| known.0 < tail.0) {
                all.0.insert(shard, tail);
            }
        }
        Ok(all)
    }

    /// Reads a shard's own file after the objects of the nodes, because tails move from there into it.
    pub(super) fn furthest_tail(&self, shard: u32, of_nodes: &NodeTails) -> Result<Option<Tail>, BackupError> {
        let own = self.read_tail(shard)?;
        match of_nodes.0.get(&shard).filter(|(end, _)| own.as_ref().is_none_or(|own| own.log.end_index() < *end)) {
            Some((_, tail)) => Tail::decode(&self.tails(), tail).map(Some),
            None => Ok(own),
        }
    }
}
