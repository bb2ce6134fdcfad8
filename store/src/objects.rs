//! The descriptions of blocks and of their objects in a bucket, as logs and manifests have them.
//! Bytes: `docs/formats/tier.md`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::facts::is_file_name;
use crate::model::Signal;

/// Folder of all objects, in a cluster's folder.
pub const OBJECTS_DIR: &str = "objects";

/// One block file of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockEntry {
    pub signal: Signal,
    /// Name of the block; the same on every replica.
    pub file: String,
    pub bytes: u64,
    /// crc32 of the whole file, to verify a fetched copy.
    pub crc: u32,
    pub facts: u64,
    pub series: u64,
    /// ms for metrics, ns for rows; both inclusive.
    pub min_time: i64,
    pub max_time: i64,
    /// Digest of the canonical decoded content, so that it compares across encoders.
    pub digest: u128,
    /// Log index of the seal or compaction that made it.
    pub made_at: u64,
    /// Length in ms of the time windows that it was compacted for; 0 of a block that a seal made.
    pub window_ms: u64,
    /// The object of an evicted block. `bytes` and `crc` then describe its outline, which is the only local file.
    pub cold: Option<Arc<Object>>,
}

impl BlockEntry {
    /// Name of the block's file or outline in the replica's `blocks` directory.
    pub fn local_file(&self) -> Cow<'_, str> {
        match self.cold {
            None => Cow::Borrowed(&self.file),
            Some(_) => format!("{}.{:08x}.trno", self.file, self.crc).into(),
        }
    }

    /// The entry of the whole block, wherever it lies.
    pub fn whole(&self) -> &Self {
        self.cold.as_ref().map_or(self, |object| &object.block)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.signal as u8);
        put_bytes(out, self.file.as_bytes());
        out.extend_from_slice(&self.crc.to_le_bytes());
        for v in [self.bytes, self.facts, self.series] {
            put_uvarint(out, v);
        }
        out.extend_from_slice(&self.min_time.to_le_bytes());
        out.extend_from_slice(&self.max_time.to_le_bytes());
        out.extend_from_slice(&self.digest.to_le_bytes());
        put_uvarint(out, self.made_at);
        put_uvarint(out, self.window_ms);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let signal = Signal::decode(r)?;
        let at = r.position();
        let file = r.str("block file")?.to_owned();
        if !is_file_name(&file) {
            return Err(Error::Invalid { what: "block file name", at });
        }
        let crc = r.u32("block crc")?;
        Ok(Self {
            signal,
            file,
            crc,
            bytes: r.uvarint("block bytes")?,
            facts: r.uvarint("block facts")?,
            series: r.uvarint("block series")?,
            min_time: r.u64("block min time")? as i64,
            max_time: r.u64("block max time")? as i64,
            digest: r.u128("block digest")?,
            made_at: r.uvarint("block index")?,
            window_ms: r.uvarint("block window")?,
            cold: None,
        })
    }
}

/// A verified upload: a block's file, followed by its outline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// The file that was uploaded. Other replicas may have encoded the same content in another way.
    pub block: BlockEntry,
    /// URL or path of the folder of the cluster that uploaded it.
    pub folder: String,
    /// The shard that uploaded it.
    pub shard: u32,
    /// The number of sweeps that had begun before the upload.
    pub round: u64,
    /// A random number, so that no two uploads have one key.
    pub nonce: u64,
    pub outline_bytes: u64,
    pub outline_crc: u32,
}

impl Object {
    /// The key below the folder.
    pub fn key(&self) -> String {
        let Self { block: BlockEntry { signal, digest, .. }, shard, round, nonce, .. } = self;
        format!("{OBJECTS_DIR}/{shard}/{round}-{}-{digest:032x}-{nonce:016x}", signal.as_str())
    }

    /// The round in a key. Returns `None` for a key that [`Self::key`] has not made.
    pub fn round_of(key: &str) -> Option<u64> {
        let (_, name) = key.strip_prefix(OBJECTS_DIR)?.rsplit_once('/')?;
        let [round, _, digest, nonce] = Vec::from_iter(name.split('-'))[..] else { return None };
        round.parse().ok().filter(|_| (digest.len(), nonce.len()) == (32, 16))
    }

    /// The folder and the key.
    pub fn path(&self) -> String {
        format!("{}/{}", self.folder, self.key())
    }

    /// Length of the whole object.
    pub fn bytes(&self) -> u64 {
        self.block.bytes.saturating_add(self.outline_bytes)
    }

    /// Checksum of the whole object.
    pub fn crc(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new_with_initial_len(self.block.crc, self.block.bytes);
        hasher.combine(&crc32fast::Hasher::new_with_initial_len(self.outline_crc, self.outline_bytes));
        hasher.finalize()
    }

    /// The block's entry on a replica that has evicted it.
    pub fn evicted(self: &Arc<Self>) -> BlockEntry {
        BlockEntry { bytes: self.outline_bytes, crc: self.outline_crc, cold: Some(self.clone()), ..self.block.clone() }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        self.block.encode(out);
        put_bytes(out, self.folder.as_bytes());
        for number in [u64::from(self.shard), self.round, self.nonce, self.outline_bytes] {
            put_uvarint(out, number);
        }
        out.extend_from_slice(&self.outline_crc.to_le_bytes());
    }

    pub fn decode(r: &mut Reader<'_>) -> Result<Arc<Self>, Error> {
        Ok(Arc::new(Self {
            block: BlockEntry::decode(r)?,
            folder: r.str("object folder")?.to_owned(),
            shard: r.uvarint_u32("object shard")?,
            round: r.uvarint("object round")?,
            nonce: r.uvarint("object nonce")?,
            outline_bytes: r.uvarint("outline bytes")?,
            outline_crc: r.u32("outline crc")?,
        }))
    }
}

/// An entry of the log that changes a shard's [`Objects`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectChange {
    Stored(Arc<Object>),
    /// The object is damaged or no longer wanted, so no further replica evicts its block.
    Dropped {
        nonce: u64,
    },
    /// A sweep has begun. The entry also seals, so that no replay brings an older object back.
    Round(u64),
}

impl ObjectChange {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Stored(object) => {
                out.push(1);
                object.encode(out);
            }
            Self::Dropped { nonce } => {
                out.push(2);
                put_uvarint(out, *nonce);
            }
            Self::Round(round) => {
                out.push(3);
                put_uvarint(out, *round);
            }
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let at = r.position();
        match r.u8("change of objects")? {
            1 => Object::decode(r).map(Self::Stored),
            2 => Ok(Self::Dropped { nonce: r.uvarint("object nonce")? }),
            3 => r.uvarint("round").map(Self::Round),
            other => Err(Error::Unknown { what: "change of objects", value: u64::from(other), at }),
        }
    }
}

/// The objects that a shard's log has made live. A replica may know one before it has made its block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Objects {
    pub round: u64,
    by_file: BTreeMap<String, Arc<Object>>,
}

impl Objects {
    /// The objects of the evicted blocks, before any sweep.
    pub fn from_blocks(blocks: &[BlockEntry]) -> Self {
        Self {
            round: 0,
            by_file: blocks.iter().filter_map(|entry| Some((entry.file.clone(), entry.cold.clone()?))).collect(),
        }
    }

    pub fn apply(&mut self, change: ObjectChange) {
        match change {
            // The sweep may have taken this object for garbage.
            ObjectChange::Stored(object) if object.round < self.round => {}
            ObjectChange::Stored(object) => drop(self.by_file.insert(object.block.file.clone(), object)),
            ObjectChange::Dropped { nonce } => self.retain(|object| object.nonce != nonce),
            ObjectChange::Round(round) => self.round = self.round.max(round),
        }
    }

    /// The object of a block. Its digest differs from the block's if this replica is damaged.
    pub fn get(&self, file: &str) -> Option<&Arc<Object>> {
        self.by_file.get(file)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.by_file.values()
    }

    pub fn retain(&mut self, keeps: impl Fn(&Object) -> bool) {
        self.by_file.retain(|_, object| keeps(object));
    }

    /// `round count (0 object | position + 1)*`. A position names the evicted block that has the object.
    pub(crate) fn encode(&self, blocks: &[BlockEntry], out: &mut Vec<u8>) {
        let positions: BTreeMap<&str, usize> = blocks.iter().map(|entry| &*entry.file).zip(0..).collect();
        put_uvarint(out, self.round);
        put_uvarint(out, self.by_file.len() as u64);
        for (file, object) in &self.by_file {
            match positions.get(&**file).filter(|at| blocks[**at].cold.as_ref() == Some(object)) {
                Some(at) => put_uvarint(out, *at as u64 + 1),
                None => {
                    out.push(0);
                    object.encode(out);
                }
            }
        }
    }

    pub(crate) fn decode(blocks: &[BlockEntry], r: &mut Reader<'_>) -> Result<Self, Error> {
        let mut objects = Self { round: r.uvarint("round")?, ..Self::default() };
        for _ in 0..r.count(1, "objects count")? {
            let invalid = Error::Invalid { what: "position of an object", at: r.position() };
            let object = match r.uvarint_u32("position of an object")?.checked_sub(1) {
                None => Object::decode(r)?,
                Some(at) => blocks.get(at as usize).and_then(|entry| entry.cold.clone()).ok_or(invalid)?,
            };
            objects.by_file.insert(object.block.file.clone(), object);
        }
        Ok(objects)
    }
}
