//! A shard's manifest: which blocks hold everything up to a log position. It is also the raft snapshot.
//! Byte table: `docs/formats/manifest.md`.
use std::collections::VecDeque;
use std::sync::Arc;

use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::generator::{Generator, Saved};
use crate::level::Level;
use crate::limits::{Cutoffs, HiddenLines, Tombstone};
use crate::lost::Loss;
use crate::model::Signal;
use crate::objects::{BlockEntry, Object, Objects};
use crate::registers::Registers;
use crate::shard::dedup::DedupWindow;
use crate::shard::{Compaction, Ledger};
use crate::slots::Share;

const MAGIC: &[u8; 4] = b"TRNF";
/// Version of shards at level 1.
const VERSION: u8 = 3;
/// Version from level 2 on. The feature level (uvarint) stands behind it, and registers and generator at the end.
const LEVELLED_VERSION: u8 = 4;
/// Version of shards with objects, from level 3 on. Each block has a tag, and the objects follow the blocks.
const OBJECTS_VERSION: u8 = 5;
/// Stands before the ledger.
const LEDGER_TAG: u8 = 1;

/// A raft log position, as the shard keeps it: term, replica that led, index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    pub term: u64,
    pub leader: u64,
    pub index: u64,
}

/// Everything that a replica needs besides its log.
///
/// The default is that of a shard without blocks, with books that begin at its first entry.
#[derive(Clone, Debug, Default)]
pub struct Manifest {
    pub shard: u32,
    /// Feature level of the shard at `position`: by it, later entries are applied, and files are written.
    pub level: Level,
    /// Seals so far.
    pub epoch: u64,
    /// Last log position that the blocks contain.
    pub position: LogPosition,
    /// Log index of the last seal of one signal alone after `position`, or 0. The blocks and the ledger have all facts of
    /// the signal up to it. In the order of [`Signal::ALL`].
    pub ahead: [u64; Signal::ALL.len()],
    /// Newest membership at or before `position`, in the encoding of the raft crate.
    pub membership: Option<(LogPosition, Vec<u8>)>,
    /// In seal order.
    pub blocks: Vec<BlockEntry>,
    /// Objects at `position`, without those of blocks that are gone.
    pub objects: Arc<Objects>,
    pub dedup: DedupWindow,
    pub limits: ManifestLimits,
    /// Compactions in the log up to `position` that are not carried out yet, in order.
    pub pending: Vec<Compaction>,
    /// Account of all facts up to `position`.
    pub ledger: Ledger,
    /// Registers at `position`. Shards at level 1 have none.
    pub registers: Registers,
    /// Counters of spans at `position`. Shards at level 1 have none.
    pub generator: Saved,
    /// Time of the last entry up to `position` that has one, Unix ms; 0 without any.
    pub time_ms: u64,
}

/// What readers do not see at the manifest's position, by signal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManifestLimits {
    /// In the order of [`Signal::ALL`].
    pub cutoffs: [Arc<Cutoffs>; Signal::ALL.len()],
    /// By log index.
    pub tombstones: Vec<Arc<Tombstone>>,
    /// Ids of the last deletions that were applied, oldest first, so that one that is repeated is known.
    pub deletes: VecDeque<u64>,
    /// Stands at the end of the manifest, and only if there are any.
    pub lines: HiddenLines,
    /// Slots of a shard that was split, or has come from a split. Stands behind `lines`.
    pub share: Option<Arc<Share>>,
}

impl ManifestLimits {
    /// Ids of deletions that are remembered.
    pub const DELETES_MAX: usize = 1024;

    /// Cut-offs of a signal.
    pub fn cutoffs(&self, signal: Signal) -> &Arc<Cutoffs> {
        &self.cutoffs[signal as usize - 1]
    }

    /// Notes the id of a deletion. Returns whether it is new.
    pub(super) fn remember(&mut self, id: u64) -> bool {
        if self.deletes.contains(&id) {
            return false;
        }
        self.deletes.push_back(id);
        if self.deletes.len() > Self::DELETES_MAX {
            self.deletes.pop_front();
        }
        true
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.cutoffs.iter().for_each(|cutoffs| cutoffs.encode(out));
        put_uvarint(out, self.tombstones.len() as u64);
        self.tombstones.iter().for_each(|tombstone| tombstone.encode(out));
        put_uvarint(out, self.deletes.len() as u64);
        self.deletes.iter().for_each(|id| put_uvarint(out, *id));
    }

    fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let mut limits = Self::default();
        for cutoffs in &mut limits.cutoffs {
            *cutoffs = Arc::new(Cutoffs::decode(r)?);
        }
        let n = r.count(20, "tombstones count")?;
        for _ in 0..n {
            limits.tombstones.push(Arc::new(Tombstone::decode(r)?));
        }
        let n = r.count(1, "deletions count")?;
        limits.deletes = (0..n).map(|_| r.uvarint("deletion")).collect::<Result<_, _>>()?;
        Ok(limits)
    }
}

fn put_position(out: &mut Vec<u8>, p: LogPosition) {
    for v in [p.term, p.leader, p.index] {
        put_uvarint(out, v);
    }
}

fn position(r: &mut Reader<'_>) -> Result<LogPosition, Error> {
    Ok(LogPosition { term: r.uvarint("term")?, leader: r.uvarint("leader")?, index: r.uvarint("index")? })
}

impl Manifest {
    /// Log index of the last seal of any signal.
    pub fn last_seal(&self) -> u64 {
        self.ahead.into_iter().fold(self.position.index, u64::max)
    }

    /// The objects that a replica with this manifest reads, or may come to read. Most of them come twice.
    pub fn named_objects(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.iter().chain(self.blocks.iter().filter_map(|entry| entry.cold.as_ref()))
    }

    /// Returns objects without those whose blocks are gone for good.
    pub(super) fn live_objects(&self, objects: &Arc<Objects>) -> Arc<Objects> {
        if objects.iter().next().is_none() {
            return objects.clone();
        }
        let coming: Vec<String> = self.pending.iter().map(Compaction::output).collect();
        let files: hashbrown::HashSet<&String> = self.blocks.iter().map(|entry| &entry.file).chain(&coming).collect();
        let is_live =
            |object: &Object| object.block.made_at > self.position.index || files.contains(&object.block.file);
        let mut live = objects.clone();
        if !objects.iter().all(|object| is_live(object)) {
            Arc::make_mut(&mut live).retain(is_live);
        }
        live
    }

    /// Magic, version, fields, crc32 of everything before it.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(256 + 64 * self.blocks.len() + 24 * self.dedup.len());
        let has_objects = self.objects.round > 0 || self.named_objects().next().is_some();
        out.extend_from_slice(MAGIC);
        if self.level == Level::FIRST && !has_objects {
            out.push(VERSION);
        } else {
            out.push(if has_objects { OBJECTS_VERSION } else { LEVELLED_VERSION });
            put_uvarint(&mut out, u64::from(self.level.number()));
        }
        put_uvarint(&mut out, u64::from(self.shard));
        put_uvarint(&mut out, self.epoch);
        put_position(&mut out, self.position);
        if self.level >= Level::THIRD {
            self.ahead.iter().for_each(|index| put_uvarint(&mut out, *index));
            put_bytes(&mut out, &self.generator.sums);
        }
        match &self.membership {
            None => out.push(0),
            Some((at, bytes)) => {
                out.push(1);
                put_position(&mut out, *at);
                put_bytes(&mut out, bytes);
            }
        }
        put_uvarint(&mut out, self.blocks.len() as u64);
        for b in &self.blocks {
            if has_objects {
                out.push(u8::from(b.cold.is_some()));
            }
            match &b.cold {
                Some(object) => object.encode(&mut out),
                None => b.encode(&mut out),
            }
        }
        if has_objects {
            self.objects.encode(&self.blocks, &mut out);
        }
        self.dedup.encode(self.level, &mut out);
        self.limits.encode(&mut out);
        put_uvarint(&mut out, self.pending.len() as u64);
        self.pending.iter().for_each(|compaction| compaction.encode(&mut out));
        out.push(LEDGER_TAG);
        self.ledger.encode(&mut out);
        if self.level >= Level::FOURTH {
            self.ledger.encode_lost(&mut out);
            self.pending.iter().for_each(|noted| Loss::encode(noted.loss.as_ref(), &mut out));
        }
        if self.level >= Level::SECOND {
            self.registers.encode(&mut out);
            out.extend_from_slice(self.generator.as_bytes());
            let lines = || std::iter::once(&self.limits.lines).chain(self.pending.iter().map(|noted| &noted.lines));
            let has_end = self.time_ms > 0 || self.limits.share.is_some();
            if has_end || !lines().all(HiddenLines::is_empty) {
                if self.generator.as_bytes().is_empty() {
                    out.extend_from_slice(Generator::default().save_whole().as_bytes());
                }
                lines().for_each(|lines| lines.encode(&mut out));
            }
            if has_end {
                put_uvarint(&mut out, self.time_ms);
                Share::encode(self.limits.share.as_deref(), &mut out);
            }
            if self.limits.share.is_some() {
                self.pending.iter().for_each(|noted| Share::encode(noted.share.as_deref(), &mut out));
                self.ledger.encode_split(&mut out);
            }
        }
        let crc = crc32fast::hash(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let body_len = bytes.len().checked_sub(4).ok_or(Error::Truncated { what: "manifest", at: bytes.len() })?;
        let (body, crc) = bytes.split_at(body_len);
        if crc32fast::hash(body).to_le_bytes() != crc {
            return Err(Error::Invalid { what: "manifest checksum", at: body_len });
        }
        let mut r = Reader::new(body);
        if r.take(4, "manifest magic")? != MAGIC {
            return Err(Error::Invalid { what: "manifest magic", at: 0 });
        }
        let version = r.u8("manifest version")?;
        let level = match version {
            VERSION => Level::FIRST,
            LEVELLED_VERSION | OBJECTS_VERSION => crate::entry::level(&mut r)?,
            other => return Err(Error::Unknown { what: "manifest version", value: u64::from(other), at: 4 }),
        };
        let at = r.position();
        let shard = u32::try_from(r.uvarint("shard")?).map_err(|_| Error::Invalid { what: "shard", at })?;
        let epoch = r.uvarint("epoch")?;
        let last = position(&mut r)?;
        let mut ahead = [0; Signal::ALL.len()];
        for index in ahead.iter_mut().filter(|_| level >= Level::THIRD) {
            *index = r.uvarint("index of a seal")?;
        }
        let sums = if level >= Level::THIRD { r.bytes("sums of spans")? } else { &[] };
        let membership = match r.u8("membership tag")? {
            0 => None,
            _ => Some((position(&mut r)?, r.bytes("membership")?.to_vec())),
        };
        let n = r.count(42, "blocks count")?;
        let has_objects = version == OBJECTS_VERSION;
        let mut block = || match has_objects && r.u8("block tag")? != 0 {
            true => Ok(Object::decode(&mut r)?.evicted()),
            false => BlockEntry::decode(&mut r),
        };
        let blocks: Vec<_> = (0..n).map(|_| block()).collect::<Result<_, _>>()?;
        let objects = Arc::new(if has_objects { Objects::decode(&blocks, &mut r)? } else { Objects::default() });
        let dedup = DedupWindow::decode(level, &mut r)?;
        let mut limits = ManifestLimits::decode(&mut r)?;
        let n = r.count(14, "compactions count")?;
        let mut pending: Vec<_> = (0..n).map(|_| Compaction::decode(&mut r)).collect::<Result<_, _>>()?;
        let at = r.position();
        let tag = r.u8("ledger tag")?;
        if tag != LEDGER_TAG {
            return Err(Error::Unknown { what: "ledger tag", value: u64::from(tag), at });
        }
        let mut ledger = Ledger::decode(&mut r)?;
        if level >= Level::FOURTH {
            ledger.decode_lost(&mut r)?;
            pending.iter_mut().try_for_each(|noted| Loss::decode(&mut r).map(|loss| noted.loss = loss))?;
        }
        let registers = if level >= Level::SECOND { Registers::decode(&mut r)? } else { Registers::default() };
        let generator = if level >= Level::SECOND { Saved::decode(&mut r, sums)? } else { Saved::default() };
        if level >= Level::SECOND && !r.is_empty() {
            for lines in std::iter::once(&mut limits.lines).chain(pending.iter_mut().map(|noted| &mut noted.lines)) {
                *lines = HiddenLines::decode(&mut r)?;
            }
        }
        let mut time_ms = 0;
        if level >= Level::SECOND && !r.is_empty() {
            time_ms = r.uvarint("time of the last entry")?;
            limits.share = Share::decode(&mut r)?.map(Arc::new);
        }
        if limits.share.is_some() {
            for noted in &mut pending {
                noted.share = Share::decode(&mut r)?.map(Arc::new);
            }
            ledger.decode_split(&mut r)?;
        }
        Ok(Self {
            time_ms,
            shard,
            level,
            epoch,
            position: last,
            ahead,
            membership,
            blocks,
            objects,
            dedup,
            limits,
            pending,
            ledger,
            registers,
            generator,
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::limits::{AgesChange, DeleteLines, DeleteSeries, LineTombstone, StreamAge};
    use crate::objects::ObjectChange;
    use crate::registers::RegisterChange;
    use crate::shard::CompactRequest;

    fn sample() -> Manifest {
        Manifest {
            shard: 3,
            level: Level::FIRST,
            epoch: 2,
            time_ms: 0,
            ahead: Default::default(),
            position: LogPosition { term: 4, leader: 5, index: 6 },
            membership: Some((LogPosition { term: 1, leader: 1, index: 1 }, vec![1, 2])),
            blocks: vec![BlockEntry {
                signal: Signal::Logs,
                file: "2-logs.trnr".into(),
                bytes: 10,
                crc: 11,
                facts: 12,
                series: 13,
                min_time: -1,
                max_time: 15,
                digest: 16,
                made_at: 0,
                window_ms: 0,
                cold: None,
            }],
            dedup: DedupWindow::default(),
            limits: ManifestLimits::default(),
            pending: Vec::new(),
            ledger: ledger(),
            registers: Registers::default(),
            generator: Saved::default(),
            objects: Default::default(),
        }
    }

    fn ledger() -> Ledger {
        let bytes = [3, 1, 1, b't', 0b10, 14, 1, 0, 12, 2, 0, 0];
        Ledger::decode(&mut Reader::new(&bytes)).unwrap()
    }

    #[test]
    fn comes_back() {
        let m = sample();
        let back = Manifest::decode(&m.encode()).unwrap();
        assert_eq!((back.shard, back.epoch, back.position, &back.membership), (3, 2, m.position, &m.membership));
        assert_eq!((back.blocks, back.ledger), (m.blocks, m.ledger));
    }

    fn bytes_of(hex: &str) -> Vec<u8> {
        (0..hex.len() / 2).map(|i| u8::from_str_radix(&hex[2 * i..2 * i + 2], 16).unwrap()).collect()
    }

    fn full() -> Manifest {
        let mut m = sample();
        (m.blocks[0].made_at, m.blocks[0].window_ms) = (5, 7_200_000);
        m.limits.cutoffs[1] = Arc::new(Cutoffs::new(9, [("t", 8)]));
        let delete = DeleteSeries { id: 2, tenant: "t".into(), matchers: Vec::new(), min_ms: 1, max_ms: 2 };
        m.limits.tombstones = vec![Arc::new(Tombstone { index: 4, delete })];
        m.limits.deletes = [2].into();
        m.pending = vec![Compaction {
            share: None,
            loss: None,
            index: 6,
            request: CompactRequest { signal: Signal::Logs, window_ms: 3, inputs: vec!["a".into(), "b".into()] },
            cutoffs: Arc::new(Cutoffs::new(7, [])),
            lines: HiddenLines::default(),
        }];
        m
    }

    /// Version 3 as it is on disks and in snapshots. A change here needs a new version.
    #[test]
    fn version_3_is_fixed() {
        let m = full();
        let hex: String = m.encode().iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, VERSION_3, "{hex}");
        let back = Manifest::decode(&bytes_of(VERSION_3)).unwrap();
        assert_eq!((back.blocks, back.limits, back.pending), (m.blocks, m.limits, m.pending));
    }

    /// Version 4 begins with its level, each remembered part has its assigned time, and registers stand at the end. All else is
    /// as in version 3.
    #[test]
    fn version_4_is_fixed() {
        let mut m = full();
        m.registers = registers();
        assert_eq!(m.encode(), full().encode(), "level 1 has no registers");
        m.level = Level::SECOND;
        m.dedup.insert(6, 7, 8, &crate::shard::PartOutcome { accepted: 1, ..Default::default() });
        let bytes = m.encode();
        let hex: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
        let window = format!("0106{}010000{}", "07".to_owned() + &"00".repeat(15), "08".to_owned() + &"00".repeat(7));
        let (before, after) = VERSION_3["54524e4603".len()..VERSION_3.len() - 8].split_once("80bab70300").unwrap();
        assert_eq!(hex[..hex.len() - 8], format!("54524e460402{before}80bab703{window}{after}{REGISTERS}"));
        let back = Manifest::decode(&bytes).unwrap();
        assert_eq!((back.level, &back.registers, back.encode()), (Level::SECOND, &m.registers, bytes));
    }

    #[test]
    fn level_3_has_the_seals_of_single_signals_and_the_sums_behind_the_position() {
        let second = Manifest { level: Level::SECOND, ..full() }.encode();
        let third = Manifest { level: Level::THIRD, ahead: [0, 9, 7], ..full() }.encode();
        assert_eq!(third[..15], bytes_of("54524e460403030204050600090700"));
        assert_eq!(third[15..third.len() - 4], second[11..second.len() - 4]);
        let back = Manifest::decode(&third).unwrap();
        assert_eq!((back.level, back.ahead, back.last_seal()), (Level::THIRD, [0, 9, 7], 9));
    }

    #[test]
    fn level_4_has_removals_lost_facts_and_losses() {
        let mut m = Manifest::decode(&Manifest { level: Level::THIRD, ..full() }.encode()).unwrap();
        let loss = Loss { reason: crate::lost::LossReason::Requested, facts: [("t".into(), 12)].into() };
        m.level = Level::FOURTH;
        m.dedup.note_removal(5, Signal::Logs, Some("t"));
        m.ledger.count_lost(Signal::Logs, &loss);
        m.pending[0].loss = Some(loss);
        let kept = include_bytes!("../../tests/fixtures/level-4.manifest");
        assert_eq!(m.encode(), kept);
        let back = Manifest::decode(kept).unwrap();
        assert_eq!((back.encode(), back.pending, back.ledger), (m.encode(), m.pending, m.ledger));
    }

    #[test]
    fn objects_are_fixed_in_entries_and_in_version_5() {
        let plain = Manifest { level: Level::THIRD, ..sample() };
        let mut block = Vec::new();
        plain.blocks[0].encode(&mut block);
        let object = Arc::new(Object {
            block: plain.blocks[0].clone(),
            folder: "f".into(),
            shard: 3,
            round: 4,
            nonce: 5,
            outline_bytes: 6,
            outline_crc: 7,
        });
        let stored = [block.clone(), bytes_of("01660304050607000000")].concat();
        let mut objects = Objects::default();
        for (change, bytes) in [
            (ObjectChange::Stored(object.clone()), [&[13, 1], &stored[..]].concat()),
            (ObjectChange::Dropped { nonce: 8 }, vec![13, 2, 8]),
            (ObjectChange::Round(9), vec![13, 3, 9]),
        ] {
            assert!(crate::entry::encode_objects(&change).ends_with(&bytes), "{change:?}");
            objects.apply(ObjectChange::decode(&mut Reader::new(&bytes[1..])).unwrap());
        }
        let before = plain.encode();
        let at = before.windows(block.len()).position(|bytes| bytes == block).unwrap();
        for (entry, middle) in [
            (object.evicted(), [&[1], &stored[..], &[9, 1, 1]].concat()),
            (object.block.clone(), [&[0], &block[..], &[9, 1, 0], &stored].concat()),
        ] {
            let manifest = Manifest { blocks: vec![entry], objects: Arc::new(objects.clone()), ..plain.clone() };
            let bytes = manifest.encode();
            assert_eq!(
                bytes[4..bytes.len() - 4],
                [&[5], &before[5..at], &middle, &before[at + block.len()..before.len() - 4]].concat()
            );
            let back = Manifest::decode(&bytes).unwrap();
            assert_eq!((back.blocks, back.objects), (manifest.blocks, manifest.objects));
        }
    }

    /// The hidden lines of the shard, and those of each noted compaction, follow all else.
    #[test]
    fn hidden_lines_are_fixed() {
        let mut m = Manifest { level: Level::SECOND, ..full() };
        let before = m.encode().len() - 4 + Generator::default().save_whole().as_bytes().len();
        let delete = DeleteLines { id: 2, tenant: "t".into(), query: "q".into(), min_ns: 3, max_ns: 4 };
        m.limits.lines.tombstones.put(LineTombstone { delete, removes_at: Some(5) });
        let rule = StreamAge { matchers: vec![crate::index::Matcher::equal("a", "b")], kept_ms: 6 };
        m.pending[0].lines.ages.apply(AgesChange { now_ms: 7, rules: vec![("".into(), Some([rule].into()))] });
        let bytes = m.encode();
        let (of_shard, of_compaction) =
            ("01050201740171030000000000000004000000000000000000", "00070100010106010001610162");
        assert_eq!(bytes[before..bytes.len() - 4], bytes_of(&format!("{of_shard}{of_compaction}")));
        let back = Manifest::decode(&bytes).unwrap();
        assert_eq!((back.limits, back.pending), (m.limits, m.pending));
    }

    /// A register that is there, and one that was deleted.
    fn registers() -> Registers {
        let mut registers = Registers::default();
        let change = |key, replaces, value: &'static [u8]| RegisterChange {
            key: Bytes::from_static(key),
            slot: 258,
            replaces,
            value: Bytes::from_static(value),
        };
        registers.change(3, change(b"a", 0, b"x"), 0).unwrap();
        registers.change(4, change(b"b", 0, b"y"), 0).unwrap();
        registers.change(5, change(b"b", 4, b""), 0).unwrap();
        registers
    }

    /// One register (key, slot, version, value), no forgotten deletion, one deletion (log index, hash of the key).
    const REGISTERS: &str = "01016102010301780001053f84d8441c0b5a57";

    const VERSION_3: &str = concat!(
        "54524e460303020405060101010102010201020b322d6c6f67732e74726e720b0000000a0c0dffffffffffffffff0f00000000000000",
        "100000000000000000000000000000000580bab703000000000000000080000900000000000000010174080000000000000000000000",
        "00000080000104020174010000000000000002000000000000000001020106020302016101620700000000000000000103010174020e",
        "01000c0200003fb14a24"
    );

    #[test]
    fn other_versions_are_refused_by_name() {
        for version in [0, 1, 2, 6] {
            let mut bytes = full().encode();
            bytes.truncate(bytes.len() - 4);
            bytes[4] = version;
            bytes.extend_from_slice(&crc32fast::hash(&bytes).to_le_bytes());
            let refused = Manifest::decode(&bytes).unwrap_err();
            assert_eq!(refused, Error::Unknown { what: "manifest version", value: u64::from(version), at: 4 });
        }
    }

    #[test]
    fn a_file_name_cannot_leave_the_directory() {
        let mut m = sample();
        m.blocks[0].file = "../x".into();
        assert!(Manifest::decode(&m.encode()).is_err());
    }

    #[test]
    fn every_flipped_byte_is_noticed() {
        let bytes = full().encode();
        for i in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[i] ^= 0x40;
            assert!(Manifest::decode(&bad).is_err(), "byte {i}");
        }
    }

    proptest! {
        #[test]
        fn garbage_never_panics(bytes: Vec<u8>) {
            let _unchecked = Manifest::decode(&bytes);
        }
    }
}
