//! The fields of one entry, in a buffer that serves all entries.
use std::ops::Range;

use super::cursor::Cursor;

/// Longest value of a field. A longer one is cut, because a node refuses longer lines, and a field may hold a core dump.
pub(super) const VALUE_BYTES_MAX: usize = 256 << 10;
/// Longest name of a field, with its `=`.
pub(super) const NAME_BYTES_MAX: usize = 65;
/// Bytes of an entry from which further values are cut to [`LATE_VALUE_BYTES_MAX`], apart from the message.
const ENTRY_BYTES_MAX: usize = 1 << 20;
const LATE_VALUE_BYTES_MAX: usize = 256;

/// An entry of the journal.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) cursor: Cursor,
    bytes: Vec<u8>,
    /// Places of name and value in `bytes`.
    fields: Vec<(Range<usize>, Range<usize>)>,
    /// Set if any value was cut.
    pub(super) is_cut: bool,
    pub(super) is_message_cut: bool,
    /// Set if a field could not be read.
    pub(super) is_damaged: bool,
    has_long_message: bool,
}

impl Entry {
    /// Begins another entry, and keeps the memory of an ordinary one.
    pub(super) fn reset(&mut self, cursor: Cursor) {
        let (mut bytes, mut fields) = (std::mem::take(&mut self.bytes), std::mem::take(&mut self.fields));
        bytes.clear();
        bytes.shrink_to(VALUE_BYTES_MAX);
        fields.clear();
        *self = Self { cursor, bytes, fields, ..Self::default() };
    }

    /// Adds `NAME=value`. Returns `false` for bytes of another form.
    pub(super) fn push(&mut self, field: &[u8]) -> bool {
        let Some(name_bytes) = field.iter().take(NAME_BYTES_MAX).position(|byte| *byte == b'=') else { return false };
        let (name, value) = (&field[..name_bytes], &field[name_bytes + 1..]);
        if name.is_empty() || !name.iter().all(u8::is_ascii_graphic) {
            return false;
        }
        let is_message = name == b"MESSAGE";
        let has_room = self.bytes.len() < ENTRY_BYTES_MAX || (is_message && !self.has_long_message);
        let kept = value.len().min(if has_room { VALUE_BYTES_MAX } else { LATE_VALUE_BYTES_MAX });
        self.has_long_message |= is_message && kept > LATE_VALUE_BYTES_MAX;
        self.is_cut |= kept < value.len();
        self.is_message_cut |= is_message && kept < value.len();
        let start = self.bytes.len();
        self.bytes.extend_from_slice(name);
        self.bytes.extend_from_slice(&value[..kept]);
        self.fields.push((start..start + name_bytes, start + name_bytes..self.bytes.len()));
        true
    }

    /// Names and values in the order of the file. A name may occur several times.
    pub(super) fn fields(&self) -> impl DoubleEndedIterator<Item = (&str, &[u8])> {
        let name = |place: &Range<usize>| str::from_utf8(&self.bytes[place.clone()]).unwrap_or_default();
        self.fields.iter().map(move |(place, value)| (name(place), &self.bytes[value.clone()]))
    }

    /// The last value of a field.
    pub(super) fn value(&self, name: &str) -> Option<&[u8]> {
        self.fields().rev().find(|(other, _)| *other == name).map(|(_, value)| value)
    }
}
