//! Registers: small values of a shard that change by compare-and-swap. Nothing here knows what their bytes mean.
//!
//! The version of a register is the log index of its last change. So no version ever comes again, not even after the
//! register was deleted: a late repetition of an older change names a version that is gone, and changes nothing.
//! A change that creates a register names no version. It says up to which log index its writer has seen that there is no
//! such register, and is refused if one was deleted after that.
//!
//! Byte tables: `docs/formats/entry.md` (kind 7), `docs/formats/manifest.md`.
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::level::Level;
use crate::model::{SLOTS, Slot};
use crate::slots::SlotRange;

/// Longest key.
pub const KEY_BYTES_MAX: usize = 1 << 10;
/// Longest value. A change of a register fits an entry of the log.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// Bytes of all registers of a shard.
///
/// 50 tenants with 300 rule groups each, and 1 KiB of state for each group, have 15 MiB: a cluster with a single shard
/// holds them. The bound is low enough for a manifest, which is written as a whole at each seal and travels in one
/// message.
pub const SHARD_BYTES_MAX: u64 = 16 << 20;
/// Room beyond that, from level 4 on. Keys name no tenant, so the writers must leave it to small tenants (ADR 0067).
pub const RESERVE_BYTES: u64 = 4 << 20;
/// Room beyond the reserve for registers of [`PROGRESS_TAG`], so that alerts stop no job.
const PROGRESS_BYTES: u64 = 1 << 20;
/// First byte of the keys of registers that say how far a job has worked through the whole shard. Both halves of a split
/// inherit such a register. Feature level 3.
pub const PROGRESS_TAG: u8 = 0x80;
/// Memory that a register takes besides its key and value.
pub const OVERHEAD_BYTES: u64 = 128;
/// Deletions that are remembered. They are forgotten in their order.
const DELETIONS_MAX: usize = 1024;

/// One register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Register {
    pub key: Bytes,
    /// Slot that the register moves with when its shard is split.
    pub slot: u16,
    /// Log index of the last change.
    pub version: u64,
    pub value: Bytes,
}

impl Register {
    fn bytes(&self) -> u64 {
        (self.key.len() + self.value.len()) as u64 + OVERHEAD_BYTES
    }
}

/// A change of one register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterChange {
    pub key: Bytes,
    pub slot: u16,
    /// Version of the register that this change replaces; 0 if there is none.
    pub replaces: u64,
    /// An empty value deletes the register.
    pub value: Bytes,
}

impl RegisterChange {
    /// Whether key, slot and value are within their bounds.
    pub fn is_valid(&self) -> bool {
        let is_key = !self.key.is_empty() && self.key.len() <= KEY_BYTES_MAX;
        is_key && self.value.len() <= VALUE_BYTES_MAX && self.slot < SLOTS
    }

    /// `key slot(u16) replaces value`.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.key);
        out.extend_from_slice(&self.slot.to_le_bytes());
        put_uvarint(out, self.replaces);
        put_bytes(out, &self.value);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let at = r.position();
        let key = Bytes::copy_from_slice(r.bytes("register key")?);
        let (slot, replaces) = (r.u16("register slot")?, r.uvarint("register version")?);
        let value = Bytes::copy_from_slice(r.bytes("register value")?);
        let change = Self { key, slot, replaces, value };
        if change.is_valid() { Ok(change) } else { Err(Error::Invalid { what: "register", at }) }
    }
}

/// Refusal of a change. The registers are as they were.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegisterRefusal {
    #[error("registers need feature level 2, which the shard does not have")]
    Level,
    /// `version` is 0 if there is no such register.
    #[error("the register has version {version}")]
    Changed { version: u64 },
    #[error("the registers of a shard have {SHARD_BYTES_MAX} bytes at most")]
    Full,
    #[error("a split has moved the register to another shard")]
    Moved,
}

/// All registers of a shard. A clone copies a pointer. The first change after that copies one pointer a register, and no
/// value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registers(Arc<Table>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Table {
    by_key: BTreeMap<Bytes, Register>,
    /// Sum of [`Register::bytes`].
    bytes: u64,
    /// Latest deletions, oldest first: log index and hash of the key.
    deletions: VecDeque<(u64, u64)>,
    /// Log index of the last deletion that is not remembered any more.
    forgotten: u64,
}

impl Table {
    /// Whether the register may have been deleted after that log index.
    fn may_be_deleted_since(&self, key: &[u8], index: u64) -> bool {
        let mut since = self.deletions.iter().rev().take_while(|(at, _)| *at > index);
        index < self.forgotten || since.any(|(_, deleted)| *deleted == xxh3_64(key))
    }

    fn delete(&mut self, index: u64, key: &[u8]) {
        self.by_key.remove(key);
        self.deletions.push_back((index, xxh3_64(key)));
        if self.deletions.len() > DELETIONS_MAX
            && let Some((forgotten, _)) = self.deletions.pop_front()
        {
            self.forgotten = forgotten;
        }
    }
}

impl Registers {
    /// Registers whose keys begin with `prefix`, by key.
    pub fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Register> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let registers = self.0.by_key.range::<[u8], _>(from).map(|(_, register)| register);
        registers.take_while(move |register| register.key.starts_with(prefix))
    }

    /// The registers that have one of these slots, and those of [`PROGRESS_TAG`].
    pub(crate) fn within(&self, slots: SlotRange) -> Self {
        let mut table = Table::clone(&self.0);
        table.by_key.retain(|key, register| key.starts_with(&[PROGRESS_TAG]) || slots.contains(Slot(register.slot)));
        table.bytes = table.by_key.values().map(Register::bytes).sum();
        Self(Arc::new(table))
    }

    /// Bytes of all registers, as [`SHARD_BYTES_MAX`] bounds them.
    pub fn bytes(&self) -> u64 {
        self.0.bytes
    }

    /// [`Self::change_at`] the first level with registers.
    pub fn change(&mut self, index: u64, change: RegisterChange, seen: u64) -> Result<u64, RegisterRefusal> {
        self.change_at(Level::SECOND, index, change, seen)
    }

    /// Applies the change of the log entry at `index`, whose writer has seen everything up to the log index `seen`. Gives the
    /// register's new version; 0 after a deletion.
    pub fn change_at(
        &mut self,
        level: Level,
        index: u64,
        change: RegisterChange,
        seen: u64,
    ) -> Result<u64, RegisterRefusal> {
        let RegisterChange { key, slot, replaces, value } = change;
        let present = self.0.by_key.get(&key);
        let (version, before) = present.map_or((0, 0), |register| (register.version, register.bytes()));
        if version != replaces || (version == 0 && self.0.may_be_deleted_since(&key, seen)) {
            return Err(RegisterRefusal::Changed { version });
        }
        if value.is_empty() {
            if version > 0 {
                let table = Arc::make_mut(&mut self.0);
                table.delete(index, &key);
                table.bytes -= before;
            }
            return Ok(0);
        }
        let register = Register { key: key.clone(), slot, version: index, value };
        let bytes = self.0.bytes - before + register.bytes();
        let progress_bytes = if key.starts_with(&[PROGRESS_TAG]) { PROGRESS_BYTES } else { 0 };
        let reserve_bytes = if level >= Level::FOURTH { RESERVE_BYTES + progress_bytes } else { 0 };
        if bytes > self.0.bytes && bytes > SHARD_BYTES_MAX + reserve_bytes {
            return Err(RegisterRefusal::Full);
        }
        let table = Arc::make_mut(&mut self.0);
        table.by_key.insert(key, register);
        table.bytes = bytes;
        Ok(index)
    }

    /// `count (key slot(u16) version value)* forgotten deletions_count (index hash(u64))*`; registers by key.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let Table { by_key, bytes: _, deletions, forgotten } = &*self.0;
        put_uvarint(out, by_key.len() as u64);
        for Register { key, slot, version, value } in by_key.values() {
            let change = RegisterChange { key: key.clone(), slot: *slot, replaces: *version, value: value.clone() };
            change.encode(out);
        }
        put_uvarint(out, *forgotten);
        put_uvarint(out, deletions.len() as u64);
        for (index, hash) in deletions {
            put_uvarint(out, *index);
            out.extend_from_slice(&hash.to_le_bytes());
        }
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let mut table = Table::default();
        let n = r.count(6, "registers count")?;
        for _ in 0..n {
            let at = r.position();
            let RegisterChange { key, slot, replaces: version, value } = RegisterChange::decode(r)?;
            let is_next = table.by_key.last_key_value().is_none_or(|(last, _)| *last < key);
            if value.is_empty() || version == 0 || !is_next {
                return Err(Error::Invalid { what: "register", at });
            }
            let register = Register { key: key.clone(), slot, version, value };
            table.bytes += register.bytes();
            table.by_key.insert(key, register);
        }
        table.forgotten = r.uvarint("register deletion")?;
        let n = r.count(9, "register deletions count")?;
        for _ in 0..n {
            table.deletions.push_back((r.uvarint("register deletion")?, r.u64("hash of a register key")?));
        }
        Ok(Self(Arc::new(table)))
    }
}

#[cfg(test)]
mod tests;
