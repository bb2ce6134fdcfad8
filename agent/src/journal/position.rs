//! The place up to which a job has read the journal, and its bytes in a checkpoint.
use super::cursor::{Cursor, Id};

const MAGIC: &[u8; 4] = b"TRAJ";
const VERSION: u8 = 1;
/// Most series that a position names. A host has one for each user with a journal, and one for the system.
const SERIES_MAX: usize = 4096;
/// Cursors that are kept although their files are gone, because a folder may be away for a while.
const ABSENT_SERIES_MAX: usize = 32;

/// One cursor is not enough: entries of different series have no common order, and may become visible late.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// A series without a cursor is read from this Unix time on.
    pub(super) since_us: u64,
    /// The last entry that was read of each series. The series that was read last comes first.
    pub(super) cursors: Vec<Cursor>,
}

impl Position {
    /// The position behind the entry of a single cursor, as Promtail keeps it.
    pub(super) fn behind(cursor: Cursor) -> Self {
        Self { since_us: cursor.time_us.saturating_add(1), cursors: vec![cursor] }
    }

    pub(super) fn cursor(&self, series: &Id) -> Option<&Cursor> {
        self.cursors.iter().find(|cursor| cursor.series == *series)
    }

    /// Notes that an entry is read.
    pub(super) fn advance(&mut self, cursor: Cursor) {
        self.cursors.retain(|other| other.series != cursor.series);
        self.cursors.insert(0, cursor);
        self.cursors.truncate(SERIES_MAX);
    }

    /// Forgets old series without files. A journal in memory has a new series after each boot.
    pub(super) fn forget_absent(&mut self, is_present: impl Fn(&Id) -> bool) {
        let mut absent = 0;
        self.cursors.retain(|cursor| {
            let is_present = is_present(&cursor.series);
            absent += usize::from(!is_present);
            is_present || absent <= ABSENT_SERIES_MAX
        });
    }

    /// Appends the position. The caller appends the state of the stages. See `docs/formats/agent-journal.md`.
    ///
    /// ```text
    /// checkpoint of a journal job, version 1, little-endian; the checksum is that of the record around it
    ///   0   4  magic "TRAJ"
    ///   4   1  version
    ///   5   8  since_us
    ///  13  ..  cursors as text, each with a line feed behind it
    ///  ..   1  line feed
    ///  ..  ..  state of the stages
    /// ```
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(MAGIC);
        out.push(VERSION);
        out.extend_from_slice(&self.since_us.to_le_bytes());
        for cursor in &self.cursors {
            out.extend_from_slice(format!("{cursor}\n").as_bytes());
        }
        out.push(b'\n');
    }

    /// Returns the position and the state of the stages. `None` for bytes of another format or version.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let (since_us, mut rest) = bytes.strip_prefix(MAGIC)?.strip_prefix(&[VERSION])?.split_first_chunk()?;
        let mut position = Self { since_us: u64::from_le_bytes(*since_us), cursors: Vec::new() };
        loop {
            let (line, behind) = rest.split_at(memchr::memchr(b'\n', rest)?);
            rest = &behind[1..];
            if line.is_empty() {
                return Some((position, rest));
            }
            position.cursors.push(Cursor::parse(str::from_utf8(line).ok()?)?);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_series_without_files_are_forgotten() {
        let mut position = Position::default();
        (0..100).for_each(|series| position.advance(Cursor { series: [series; 16], ..Cursor::default() }));
        position.forget_absent(|series| series[0] == 3);
        assert!(position.cursors.iter().map(|cursor| cursor.series[0]).eq((68..100).rev().chain([3])));
    }

    #[test]
    fn a_checkpoint_of_version_1_keeps_its_bytes() {
        let cursor = "s=0102030405060708090a0b0c0d0e0f10;i=1f;b=ffffffffffffffffffffffffffffff00;m=2;t=ff;x=abc";
        let bytes = [b"TRAJ\x01\0\x01\0\0\0\0\0\0", cursor.as_bytes(), b"\n\n"].concat();
        let position = Position::behind(Cursor::parse(cursor).unwrap());
        let mut encoded = Vec::new();
        position.encode(&mut encoded);
        assert_eq!(encoded, bytes);
        encoded.extend_from_slice(b"\nheld");
        assert_eq!(Position::decode(&encoded), Some((position, &b"\nheld"[..])));
        assert!((0..bytes.len()).all(|cut| Position::decode(&bytes[..cut]).is_none()));
    }
}
