//! The register that says how far a shard has been copied for a rule.
//!
//! ```text
//! key     0x80, 2, id of the rule (u64)                   docs/formats/keeping.md
//! value   version (u8, 1), first_ms (i64), until_ms (i64); all little-endian
//! ```
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trine_store::registers::PROGRESS_TAG;

use super::Place;
use crate::context::NodeContext;
use crate::context::registers::{ClusterRegisters, RegisterChange, RegisterError};
use crate::shard::ShardHandle;

const PREFIX: [u8; 2] = [PROGRESS_TAG, 2];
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

    pub(super) fn encode(self) -> Bytes {
        [&[VERSION][..], &self.first_ms.to_le_bytes(), &self.until_ms.to_le_bytes()].concat().into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let ([first, until], []) = bytes.strip_prefix(&[VERSION])?.as_chunks::<8>() else { return None };
        let (first_ms, until_ms) = (i64::from_le_bytes(*first), i64::from_le_bytes(*until));
        (0..=until_ms).contains(&first_ms).then_some(Self { first_ms, until_ms })
    }
}

/// A position with the version of its register.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Saved {
    pub(super) position: Position,
    version: u64,
}

/// The positions of a replica, by rule; `None` if it has stopped. An outdated or unreadable one only repeats work.
pub(super) async fn read(handle: &ShardHandle) -> Option<BTreeMap<u64, Saved>> {
    let registers = handle.registers(Bytes::from_static(&PREFIX)).await.ok()?;
    let all = registers.into_iter().filter_map(|register| {
        let position = Position::decode(&register.value).unwrap_or_default();
        Some((u64::from_le_bytes(*register.key.last_chunk::<8>()?), Saved { position, version: register.version }))
    });
    Some(all.collect())
}

/// Replaces a position. An empty value deletes it.
pub(super) async fn write(
    context: &Arc<NodeContext>,
    (rule, shard): Place,
    replaced: Saved,
    value: Bytes,
) -> Result<(), RegisterError> {
    let view = context.handles().get(&shard).ok_or(RegisterError::NotLeader)?.view();
    // A shard keeps its first slot through all splits.
    let slot = view.share().map_or(0, |share| share.slots().first);
    let change = RegisterChange { key: key_of(rule), slot, replaces: replaced.version, value };
    ClusterRegisters::new(context.clone()).write(shard, change).await.map(drop)
}

fn key_of(rule: u64) -> Bytes {
    [PREFIX.as_slice(), &rule.to_le_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_its_format_and_survives_any_changed_byte() {
        let position = Position::default().moved_to(2).moved_to(258);
        let bytes = *b"\x01\x02\0\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0";
        assert_eq!((&position.encode()[..], Position::decode(&bytes)), (&bytes[..], Some(position)));
        assert_eq!(key_of(7)[..], *b"\x80\x02\x07\0\0\0\0\0\0\0");
        assert_eq!([258, 514].map(|end_ms| position.share_of(end_ms)), [1.0, 0.5]);
        for (at, bits) in (0..bytes.len()).flat_map(|at| (1..=u8::MAX).map(move |bits| (at, bits))) {
            let mut changed = bytes;
            changed[at] ^= bits;
            assert!(Position::decode(&changed).is_none_or(|read| (0.0..=1.0).contains(&read.share_of(514))));
            assert_eq!(Position::decode(&changed[..at]), None);
        }
    }
}
