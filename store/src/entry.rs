//! An entry of a shard's raft log: what every replica applies. Byte table: `docs/formats/entry.md`.
//!
//! ```text
//! version(u8 = 1) kind(u8)
//! kind 1, write:
//!   table(u64)            names the reference table that the entry's references belong to
//!   first_ref(uvarint)    how many references the table had before this entry
//!   tenants_count tenant*                          length-prefixed names, referred to by position
//!   defs_count    (signal(u8) tenant hash(u64) key)*   references first_ref, first_ref + 1, ...
//!   parts_count   (signal(u8) tenant digest(u128) assigned_ns(i64) facts(u32) refs_count ref* body)*
//! kind 2, seal:
//!   reason(u8)
//! kind 3, compact:
//!   signal(u8) window_ms inputs_count file*        which blocks become one
//! kind 4, expire:
//!   signal(u8) cutoffs                             what is older is not seen any more
//! kind 5, delete series:
//!   id tenant min(i64) max(i64) matchers_count (op(u8) name value)*
//! kind 6, raise the shard's feature level (from level 2 on):
//!   level(uvarint)
//! kind 7, change a register (from level 2 on):
//!   key slot(u16) replaces value seen              compare-and-swap of a small value
//! kind 8, steer the metrics generator (from level 2 on):
//!   command                                        `docs/formats/generator.md`
//! kind 9, a step of a request to delete log lines (from level 2 on):
//!   step(u8) id tenant query min(i64) max(i64)
//! kind 10, retention of log streams (from level 2 on):
//!   now_ms tenants_count (tenant rules)*
//! kind 11, split (from level 2 on):
//!   child first(u16) end(u16) at(u16) spreads      a new shard takes the slots from `at` on
//! kind 12, seal log lines or spans by themselves (from level 3 on):
//!   signal(u8)
//! kind 13, change the objects in the bucket (from level 3 on):
//!   change                                         `docs/formats/tier.md`
//! kind 14, give up lost blocks (from level 4 on):
//!   request reason(u8) count (tenant facts)*       the request is as in kind 3
//! kind 16, take back expiry that lies in the future (from level 4 on):
//!   signal(u8) now_ms cutoffs                      these replace the cut-offs after `now_ms`
//! kind 17, close or open a tenant (from level 4 on):
//!   step(u8) id tenant
//!
//! version(u8 = 2), from level 2 on: the same, followed by
//!   time_ms(u64) splits(u16)                       the leader's time, and the splits that it had applied
//! ```
//! All counts, positions, references and lengths are uvarints.
mod builder;
#[cfg(test)]
mod tests;

pub use builder::WriteEntryBuilder;

use crate::codec::{Error, Reader, put_uvarint};
use crate::facts::CompactRequest;
use crate::generator::Command;
use crate::level::Level;
use crate::limits::{AgesChange, Cutoffs, DeleteSeries, LinesStep, TenantStep};
use crate::lost::Loss;
use crate::model::{STORED_TENANT_BYTES_MAX, Signal, Spreads};
use crate::objects::ObjectChange;
use crate::part::{MetricsBody, RowsBody};
use crate::registers::RegisterChange;
use crate::slots::Split;

/// Version byte of an encoded entry.
pub const ENTRY_VERSION: u8 = 1;
/// Version byte of an entry that ends with a [`Stamp`].
const STAMPED_VERSION: u8 = 2;
const STAMP_BYTES: usize = 10;
/// Largest encoded entry that a proposer makes and a replica accepts.
pub const ENTRY_BYTES_MAX: usize = 128 << 10;

/// Facts of its leader that an entry carries from level 2 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The leader's clock, Unix ms.
    pub time_ms: u64,
    /// Number of splits that the leader had applied when it checked the slots of the entry's facts.
    pub splits: u16,
}

impl Stamp {
    /// Adds the stamp to an encoded entry that has none.
    pub fn put(self, entry: &mut Vec<u8>) {
        debug_assert_eq!(entry.first(), Some(&ENTRY_VERSION));
        entry[0] = STAMPED_VERSION;
        entry.extend_from_slice(&self.time_ms.to_le_bytes());
        entry.extend_from_slice(&self.splits.to_le_bytes());
    }

    /// The stamp of an encoded entry, if it has one.
    pub fn read(entry: &[u8]) -> Option<Self> {
        let (body, stamp) = entry.split_last_chunk::<STAMP_BYTES>()?;
        let mut r = Reader::new(stamp);
        (body.first() == Some(&STAMPED_VERSION))
            .then_some(Self { time_ms: r.u64("time").ok()?, splits: r.u16("splits").ok()? })
    }
}

/// Why a shard was sealed. On disk: never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum SealReason {
    HeadBytes = 1,
    HeadAge = 2,
    LogBytes = 3,
    Requested = 4,
    /// The manifest becomes part of a backup. From level 2 on.
    Mark = 5,
}

impl SealReason {
    fn from_u8(v: u8) -> Option<Self> {
        [Self::HeadBytes, Self::HeadAge, Self::LogBytes, Self::Requested, Self::Mark]
            .into_iter()
            .find(|r| *r as u8 == v)
    }
}

/// A definition that travels in a write entry before its first use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewDef<'a> {
    pub signal: Signal,
    pub tenant: &'a str,
    pub hash: u64,
    pub key: &'a [u8],
}

/// One part of a write entry; `refs` stand for the part's definitions, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryPart<'a> {
    pub signal: Signal,
    pub tenant: &'a str,
    pub digest: u128,
    pub assigned_ns: i64,
    pub facts_count: u32,
    pub refs: Vec<u32>,
    pub body: &'a [u8],
}

/// A decoded entry, borrowing from its bytes. Bodies are checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    Write {
        table: u64,
        first_ref: u32,
        defs: Vec<NewDef<'a>>,
        parts: Vec<EntryPart<'a>>,
    },
    Seal {
        reason: SealReason,
    },
    /// A seal of log lines or of spans alone.
    SealRows(Signal),
    Compact(CompactRequest),
    /// Drops the inputs of the request without reading them.
    GiveUp {
        request: CompactRequest,
        loss: Loss,
    },
    Expire {
        signal: Signal,
        cutoffs: Cutoffs,
    },
    /// Replaces the cut-offs that lie after `now_ms`.
    Rewind {
        signal: Signal,
        now_ms: u64,
        cutoffs: Cutoffs,
    },
    Delete(DeleteSeries),
    Raise {
        level: Level,
    },
    /// `seen` is the last log index that the proposer had applied.
    Register {
        change: RegisterChange,
        seen: u64,
    },
    Generator(Command),
    DeleteLines(LinesStep),
    DeleteTenant(TenantStep),
    AgeStreams(AgesChange),
    Objects(ObjectChange),
    /// `spreads` has the places of all log entries before the split.
    Split {
        split: Split,
        spreads: Spreads,
    },
}

impl<'a> Entry<'a> {
    /// Decodes and checks a whole entry, so that applying it cannot fail half-way.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Error> {
        let is_stamped = Stamp::read(bytes).is_some();
        let mut r = Reader::new(if is_stamped { &bytes[..bytes.len() - STAMP_BYTES] } else { bytes });
        let version = r.u8("entry version")?;
        if version != ENTRY_VERSION && !is_stamped {
            return Err(Error::Unknown { what: "entry version", value: u64::from(version), at: 0 });
        }
        match r.u8("entry kind")? {
            1 => Self::decode_write(&mut r),
            2 => {
                let at = r.position();
                let reason = r.u8("seal reason")?;
                let reason = SealReason::from_u8(reason);
                Ok(Self::Seal { reason: reason.ok_or(Error::Invalid { what: "seal reason", at })? })
            }
            3 => whole(&mut r, |r| CompactRequest::decode(r).map(Self::Compact)),
            4 => whole(&mut r, |r| Ok(Self::Expire { signal: Signal::decode(r)?, cutoffs: Cutoffs::decode(r)? })),
            5 => whole(&mut r, |r| DeleteSeries::decode(r).map(Self::Delete)),
            6 => whole(&mut r, |r| Ok(Self::Raise { level: level(r)? })),
            7 => whole(&mut r, |r| {
                Ok(Self::Register { change: RegisterChange::decode(r)?, seen: r.uvarint("last log index")? })
            }),
            8 => whole(&mut r, |r| Command::decode(r).map(Self::Generator)),
            9 => whole(&mut r, |r| LinesStep::decode(r).map(Self::DeleteLines)),
            10 => whole(&mut r, |r| AgesChange::decode(r).map(Self::AgeStreams)),
            11 => whole(&mut r, |r| Ok(Self::Split { split: Split::decode(r)?, spreads: Spreads::decode(r)? })),
            12 => whole(&mut r, |r| match Signal::decode(r)? {
                Signal::Metrics => Err(Error::Invalid { what: "signal of a seal", at: 2 }),
                signal => Ok(Self::SealRows(signal)),
            }),
            13 => whole(&mut r, |r| ObjectChange::decode(r).map(Self::Objects)),
            14 => whole(&mut r, |r| {
                let request = CompactRequest::decode(r)?;
                let none = Error::Invalid { what: "reason of a loss", at: r.position() };
                Ok(Self::GiveUp { request, loss: Loss::decode(r)?.ok_or(none)? })
            }),
            16 => whole(&mut r, |r| {
                Ok(Self::Rewind {
                    signal: Signal::decode(r)?,
                    now_ms: r.uvarint("time")?,
                    cutoffs: Cutoffs::decode(r)?,
                })
            }),
            17 => whole(&mut r, |r| TenantStep::decode(r).map(Self::DeleteTenant)),
            other => Err(Error::Unknown { what: "entry kind", value: u64::from(other), at: 1 }),
        }
    }

    fn decode_write(r: &mut Reader<'a>) -> Result<Self, Error> {
        let table = r.u64("table")?;
        let first_ref = r.uvarint_u32("first reference")?;
        let n = r.count(1, "tenants count")?;
        let mut tenants = Vec::with_capacity(n);
        for _ in 0..n {
            let at = r.position();
            let tenant = r.str("tenant")?;
            if tenant.is_empty() || tenant.len() > STORED_TENANT_BYTES_MAX {
                return Err(Error::Invalid { what: "tenant", at });
            }
            tenants.push(tenant);
        }
        let n = r.count(11, "definitions count")?;
        let mut defs = Vec::with_capacity(n);
        for _ in 0..n {
            let (signal, tenant) = signal_and_tenant(r, &tenants)?;
            defs.push(NewDef { signal, tenant, hash: r.u64("definition hash")?, key: r.bytes("definition key")? });
        }
        let n = r.count(32, "parts count")?;
        let mut parts = Vec::with_capacity(n);
        for _ in 0..n {
            parts.push(decode_part(r, &tenants)?);
        }
        if !r.is_empty() {
            return Err(Error::Invalid { what: "bytes after the last part", at: r.position() });
        }
        Ok(Self::Write { table, first_ref, defs, parts })
    }
}

/// A feature level; one of a later release is unknown.
pub(crate) fn level(r: &mut Reader<'_>) -> Result<Level, Error> {
    let at = r.position();
    let value = r.uvarint("feature level")?;
    let known = u32::try_from(value).ok().and_then(Level::new);
    known.ok_or(Error::Unknown { what: "feature level", value, at })
}

/// Refuses what is left over.
fn whole<'a, T>(r: &mut Reader<'a>, decode: impl FnOnce(&mut Reader<'a>) -> Result<T, Error>) -> Result<T, Error> {
    let decoded = decode(r)?;
    if r.is_empty() { Ok(decoded) } else { Err(Error::Invalid { what: "bytes after the entry", at: r.position() }) }
}

fn signal_and_tenant<'a>(r: &mut Reader<'a>, tenants: &[&'a str]) -> Result<(Signal, &'a str), Error> {
    let signal = Signal::decode(r)?;
    let at = r.position();
    let tenant = r.uvarint_u32("tenant position")?;
    let tenant = tenants.get(tenant as usize).ok_or(Error::Invalid { what: "tenant position", at })?;
    Ok((signal, tenant))
}

fn decode_part<'a>(r: &mut Reader<'a>, tenants: &[&'a str]) -> Result<EntryPart<'a>, Error> {
    let (signal, tenant) = signal_and_tenant(r, tenants)?;
    let digest = r.u128("part digest")?;
    let assigned_ns = r.u64("assigned time")? as i64;
    let facts_count = r.u32("facts count")?;
    let n = r.count(1, "references count")?;
    let mut refs = Vec::with_capacity(n);
    for _ in 0..n {
        refs.push(r.uvarint_u32("reference")?);
    }
    let body = r.bytes("part body")?;
    check_body(signal, body, refs.len())?;
    Ok(EntryPart { signal, tenant, digest, assigned_ns, facts_count, refs, body })
}

/// Checks the body of a part of `signal` with that many definitions.
pub fn check_body(signal: Signal, body: &[u8], defs_count: usize) -> Result<(), Error> {
    let defs_count = u32::try_from(defs_count).map_err(|_| Error::Invalid { what: "definitions count", at: 0 })?;
    match signal {
        Signal::Metrics => MetricsBody::check(body, defs_count),
        Signal::Logs | Signal::Traces => RowsBody::check(body, defs_count),
    }
}

/// Encodes a seal entry.
pub fn encode_seal(reason: SealReason) -> Vec<u8> {
    vec![ENTRY_VERSION, 2, reason as u8]
}

/// Encodes a seal of log lines or of spans alone. The shard must have level 3.
pub fn encode_seal_rows(signal: Signal) -> Vec<u8> {
    vec![ENTRY_VERSION, 12, signal as u8]
}

/// Encodes a compaction entry.
pub fn encode_compact(request: &CompactRequest) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 3];
    request.encode(&mut out);
    out
}

/// Encodes an entry that gives up lost blocks. The shard must have level 4.
pub fn encode_give_up(request: &CompactRequest, loss: &Loss) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 14];
    request.encode(&mut out);
    Loss::encode(Some(loss), &mut out);
    out
}

/// Encodes an entry that moves the cut-offs of a signal.
pub fn encode_expire(signal: Signal, cutoffs: &Cutoffs) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 4, signal as u8];
    cutoffs.encode(&mut out);
    out
}

/// Encodes an entry that replaces the cut-offs after `now_ms`. The shard must have level 4.
pub fn encode_rewind(signal: Signal, now_ms: u64, cutoffs: &Cutoffs) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 16, signal as u8];
    put_uvarint(&mut out, now_ms);
    cutoffs.encode(&mut out);
    out
}

/// Encodes a deletion of series.
pub fn encode_delete(delete: &DeleteSeries) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 5];
    delete.encode(&mut out);
    out
}

/// Encodes an entry that raises the shard's feature level. Older releases do not know it, so the cluster must have that level.
pub fn encode_raise(level: Level) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 6];
    put_uvarint(&mut out, u64::from(level.number()));
    out
}

/// Encodes a change of a register, whose proposer had applied the log up to the index `seen`. The shard must have level 2.
pub fn encode_register(change: &RegisterChange, seen: u64) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 7];
    change.encode(&mut out);
    put_uvarint(&mut out, seen);
    out
}

/// Encodes a command for the metrics generator. The cluster must have level 2.
pub fn encode_generator(command: &Command) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 8];
    command.encode(&mut out);
    out
}

/// Encodes a step of a request to delete log lines or traces. The shard must have [`LinesStep::level`].
pub fn encode_delete_lines(step: &LinesStep) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 9];
    step.encode(&mut out);
    out
}

/// Encodes a step in the deletion of a tenant. The shard must have level 4.
pub fn encode_delete_tenant(step: &TenantStep) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 17];
    step.encode(&mut out);
    out
}

/// Encodes a change of the retention of log streams. The shard must have level 2.
pub fn encode_age_streams(change: &AgesChange) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 10];
    change.encode(&mut out);
    out
}

/// Encodes a change of the objects. The shard must have level 3.
pub fn encode_objects(change: &ObjectChange) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 13];
    change.encode(&mut out);
    out
}

/// Encodes a split. The shard must have level 2.
pub fn encode_split(split: Split, spreads: &Spreads) -> Vec<u8> {
    let mut out = vec![ENTRY_VERSION, 11];
    split.encode(&mut out);
    spreads.encode(&mut out);
    out
}

/// The split that an encoded entry asks for, if it is one.
pub fn split_of(entry: &[u8]) -> Option<Split> {
    let Entry::Split { split, .. } = Entry::decode(entry.get(1).filter(|kind| **kind == 11).map(|_| entry)?).ok()?
    else {
        return None;
    };
    Some(split)
}
