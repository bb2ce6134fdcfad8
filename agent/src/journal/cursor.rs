//! The name of one entry, in the text form of `journalctl --show-cursor`.
use std::fmt;

/// An id of 128 bits. Its text is the bytes in hexadecimal.
pub(super) type Id = [u8; 16];

/// Identity and times of an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    /// Id of the series of numbers. Rotation keeps it.
    pub(super) series: Id,
    /// Number of the entry. It rises within a series, and may leave gaps.
    pub(super) number: u64,
    pub(super) boot: Id,
    /// Time since the boot.
    pub(super) monotonic_us: u64,
    /// Unix time.
    pub(super) time_us: u64,
    /// Hash of the fields.
    pub(super) hash: u64,
}

impl Cursor {
    /// Reads a text with all six parts. Unknown parts are skipped.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let part = |name: &str| text.trim().split(';').find_map(|part| part.strip_prefix(name));
        let id = |name| Id::try_from(hex::decode(part(name)?).ok()?).ok();
        let number = |name| u64::from_str_radix(part(name)?, 16).ok();
        Some(Self {
            series: id("s=")?,
            number: number("i=")?,
            boot: id("b=")?,
            monotonic_us: number("m=")?,
            time_us: number("t=")?,
            hash: number("x=")?,
        })
    }

    /// Compares the times of entries of different series. The clock of a boot never jumps, so it comes first.
    pub(super) fn is_earlier(&self, other: &Self) -> bool {
        if self.boot == other.boot { self.monotonic_us < other.monotonic_us } else { self.time_us < other.time_us }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { series, number, boot, monotonic_us, time_us, hash } = self;
        let (series, boot) = (hex::encode(series), hex::encode(boot));
        write!(out, "s={series};i={number:x};b={boot};m={monotonic_us:x};t={time_us:x};x={hash:x}")
    }
}
