//! The register that says how far a shard has been copied for a rule.
//!
//! ```text
//! key     0x80, 2, id of the rule (u64)                   docs/formats/keeping.md
//! value   version (u8, 1), first_ms (i64), until_ms (i64); all little-endian
//! ```
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trine_store::codec;

use crate::jobs::cursor::Progress;

const VERSION: u8 = 1;

/// Times are Unix ms. They are 0 before the first window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    /// End of the first window. Progress counts from here.
    pub(super) first_ms: i64,
    /// All traces before this time are copied, with their lines.
    pub(super) until_ms: i64,
}

impl Position {
    pub(super) fn moved_to(self, until_ms: i64) -> Self {
        Self { first_ms: if self.until_ms == 0 { until_ms } else { self.first_ms }, until_ms }
    }

    /// The finished share of the way to a time.
    pub(super) fn share_of(self, end_ms: i64) -> f64 {
        if self.until_ms >= end_ms {
            1.0
        } else {
            (self.until_ms - self.first_ms) as f64 / (end_ms - self.first_ms) as f64
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let ([first, until], []) = bytes.strip_prefix(&[VERSION])?.as_chunks::<8>() else { return None };
        let (first_ms, until_ms) = (i64::from_le_bytes(*first), i64::from_le_bytes(*until));
        (0..=until_ms).contains(&first_ms).then_some(Self { first_ms, until_ms })
    }
}

impl Progress for Position {
    const KIND: u8 = 2;

    fn to_register(self) -> Bytes {
        [&[VERSION][..], &self.first_ms.to_le_bytes(), &self.until_ms.to_le_bytes()].concat().into()
    }

    /// An unreadable position counts as the start, which only repeats work.
    fn from_register(value: &[u8]) -> Result<Self, codec::Error> {
        Ok(Self::decode(value).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_its_format_and_survives_any_changed_byte() {
        let position = Position::default().moved_to(2).moved_to(258);
        let bytes = *b"\x01\x02\0\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0";
        assert_eq!((&position.to_register()[..], Position::decode(&bytes)), (&bytes[..], Some(position)));
        assert_eq!(crate::jobs::cursor::key(Position::KIND, 7)[..], *b"\x80\x02\x07\0\0\0\0\0\0\0");
        assert_eq!([258, 514].map(|end_ms| position.share_of(end_ms)), [1.0, 0.5]);
        for (at, bits) in (0..bytes.len()).flat_map(|at| (1..=u8::MAX).map(move |bits| (at, bits))) {
            let mut changed = bytes;
            changed[at] ^= bits;
            assert!(Position::decode(&changed).is_none_or(|read| (0.0..=1.0).contains(&read.share_of(514))));
            assert_eq!(Position::decode(&changed[..at]), None);
        }
    }
}
