//! Magic numbers and versions of the row engine's files. Byte tables: `docs/formats/rows-block.md`.

/// First and last bytes of a row block.
pub(crate) const BLOCK_MAGIC: [u8; 4] = *b"TRNR";
/// Bytes of the header: magic, version, signal, header length (u16), zeros (u32), CRC-32 of those.
pub(crate) const HEADER_BYTES: usize = 16;
/// Bytes of the trailer: footer offset (u64), length, raw length (u32), codec (u8), zeros (3), CRC-32 of the footer, CRC-32 of
/// the trailer so far (u32), magic.
pub(crate) const TRAILER_BYTES: usize = 32;

/// Version of a row block. On disk: never reuse a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Version {
    /// Spans are sorted by trace id.
    #[default]
    First = 1,
    /// Traces are sorted by start, and have tables, trees and an index. Log lines have columns of their fields.
    /// Needs feature level 2.
    Second = 2,
    /// The tables of a section are cut into pages. Needs feature level 3.
    Third = 3,
}
