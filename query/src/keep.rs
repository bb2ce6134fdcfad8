//! Fragments that copy traces and their lines for another tenant (`docs/formats/keeping.md`). They need feature level 3.
mod ids;
pub(crate) mod parts;

use bytes::Bytes;
use prost::Message;
use trine_store::limits::LineTombstones;
use trine_store::rows::TraceId;
use xxhash_rust::xxh3::xxh3_64;

pub use self::ids::ids_in;
use crate::error::{Error, Result};
use crate::savings::{KEEP_RULES_MAX, SHARE_ALL};

const _: () = assert!(KEEP_RULES_MAX <= u32::BITS as usize, "`Found::rules` has a bit for each rule");

/// The traces whose first or last span starts in `start_ns <= t < end_ns`, and that a rule keeps.
#[derive(Clone, PartialEq, Message)]
pub struct TracesAsk {
    /// Without one, the answer is an [`Estimate`].
    #[prost(message, optional, tag = "1")]
    pub target: Option<Target>,
    #[prost(message, repeated, tag = "2")]
    pub rules: Vec<Rule>,
    #[prost(sfixed64, tag = "3")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "4")]
    pub end_ns: i64,
    /// The id of one trace, in the place of rules and times.
    #[prost(bytes = "vec", tag = "5")]
    pub id: Vec<u8>,
    /// Leave out the traces that exceed the memory of a query, instead of failing.
    #[prost(bool, tag = "6")]
    pub is_lenient: bool,
}

/// A search among the traces whose hash lies within a share.
#[derive(Clone, PartialEq, Message)]
pub struct Rule {
    #[prost(string, tag = "1")]
    pub query: String,
    #[prost(uint32, tag = "2")]
    pub share_ppm: u32,
}

impl Rule {
    /// The hash is independent of the one that places the trace, so each shard has the same share.
    pub(crate) fn chooses(&self, id: &TraceId) -> bool {
        xxh3_64(id) % u64::from(SHARE_ALL) < u64::from(self.share_ppm)
    }
}

/// The lines of a query in `start_ns <= t < end_ns` that have a trace id of the fragment's set.
#[derive(Clone, PartialEq, Message)]
pub struct LinesAsk {
    #[prost(message, required, tag = "1")]
    pub target: Target,
    #[prost(string, tag = "2")]
    pub query: String,
    #[prost(sfixed64, tag = "3")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "4")]
    pub end_ns: i64,
}

/// The destination of copies.
#[derive(Clone, PartialEq, Message)]
pub struct Target {
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// Number of shards. Rows of neighbouring slots share a part, so that few parts have to be divided.
    #[prost(uint32, tag = "2")]
    pub shards: u32,
    /// Deletions whose rows are copied, because they can still be cancelled. They hide the copies, too.
    #[prost(fixed64, repeated, tag = "3")]
    pub cancellable: Vec<u64>,
}

impl Target {
    /// The deletions whose rows are left out.
    pub(crate) fn binding(&self, all: &LineTombstones) -> LineTombstones {
        let mut binding = LineTombstones::default();
        for tombstone in all.iter().filter(|t| t.removes_at.is_some() || !self.cancellable.contains(&t.delete.id)) {
            binding.put(tombstone.clone());
        }
        binding
    }
}

/// A frame of either fragment.
#[derive(Clone, PartialEq, Message)]
pub struct Frame {
    /// A part of the target's tenant, or nothing.
    #[prost(bytes = "bytes", tag = "1")]
    pub part: Bytes,
    #[prost(message, repeated, tag = "2")]
    pub found: Vec<Found>,
    #[prost(message, optional, tag = "3")]
    pub estimate: Option<Estimate>,
    /// Traces that were left out for their size.
    #[prost(uint64, tag = "4")]
    pub left_out: u64,
}

impl Frame {
    /// Fails with [`Error::Corrupt`].
    pub fn read(bytes: Bytes) -> Result<Self> {
        Self::decode(bytes).map_err(|error| Error::Corrupt { what: "frame of copies", reason: error.to_string() })
    }

    pub(crate) fn bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }
}

/// A trace that was copied.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Found {
    #[prost(fixed64, tag = "1")]
    pub id_high: u64,
    #[prost(fixed64, tag = "2")]
    pub id_low: u64,
    /// Start of the first span, and the latest end of one.
    #[prost(sfixed64, tag = "3")]
    pub start_ns: i64,
    #[prost(sfixed64, tag = "4")]
    pub end_ns: i64,
    /// A bit for each rule that keeps it.
    #[prost(uint32, tag = "5")]
    pub rules: u32,
}

/// The traces that a rule would keep. Bytes are those of spans before compression.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Estimate {
    #[prost(uint64, tag = "1")]
    pub traces: u64,
    #[prost(uint64, tag = "2")]
    pub spans: u64,
    #[prost(uint64, tag = "3")]
    pub bytes: u64,
    /// Bytes of all spans of the time.
    #[prost(uint64, tag = "4")]
    pub total_bytes: u64,
}

/// The size of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copied {
    pub traces: u64,
    pub spans: u64,
    pub lines: u64,
}

/// The state of a rule over all shards.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Progress {
    /// Position of the slowest shard, in Unix ms. `None` while that of a shard is unknown.
    pub copied_until_ms: Option<i64>,
    /// Finished share of the pass over the stored traces, from 0 to 1.
    pub done: f64,
    /// Id of the operation that shows the pass.
    pub operation: Option<String>,
    pub problem: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Account;

    #[test]
    fn the_messages_have_their_format() {
        let target = Target { tenant: "t".into(), shards: 2, cancellable: vec![3] };
        let time = |tag: u8, ns: i64| [&[tag][..], &ns.to_le_bytes()].concat();
        let head = b"\x0a\x0f\x0a\x01t\x10\x02\x1a\x08\x03\0\0\0\0\0\0\0".as_slice();
        let range = [time(0x19, 1), time(0x21, 2)].concat();
        let lines = LinesAsk { target: target.clone(), query: "q".into(), start_ns: 1, end_ns: 2 };
        assert_eq!(lines.encode_to_vec(), [head, b"\x12\x01q", &range].concat());
        let rules = vec![Rule { query: "q".into(), share_ppm: 1 }];
        let traces = TracesAsk { target: Some(target), rules, start_ns: 1, end_ns: 2, id: vec![7], is_lenient: true };
        assert_eq!(
            traces.encode_to_vec(),
            [head, b"\x12\x05\x0a\x01q\x10\x01", &range, b"\x2a\x01\x07\x30\x01"].concat()
        );
        let of_lines = crate::logql::local::kept_lines_fragment(lines, &[], &Account::unbounded()).unwrap();
        assert_eq!([crate::traceql::keep_fragment(traces), of_lines].map(|fragment| fragment.payload[2] >> 3), [9, 10]);
        let found = vec![Found { id_high: 6, id_low: 7, start_ns: 1, end_ns: 2, rules: 1 }];
        let estimate = Some(Estimate { traces: 4, spans: 5, bytes: 6, total_bytes: 7 });
        let frame = Frame { part: "p".into(), found, estimate, left_out: 9 };
        let rest = b"\x28\x01\x1a\x08\x08\x04\x10\x05\x18\x06\x20\x07\x20\x09";
        assert_eq!(
            frame.encode_to_vec(),
            [&b"\x0a\x01p\x12\x26"[..], &time(0x09, 6), &time(0x11, 7), &range, rest].concat()
        );
    }

    #[test]
    fn a_share_also_holds_for_ids_that_count_up() {
        let rule = Rule { share_ppm: SHARE_ALL / 100, ..Rule::default() };
        let chosen = (0..100_000_u128).filter(|id| rule.chooses(&id.to_be_bytes())).count();
        assert_eq!(chosen, 991, "about 1 %, and the same in each release");
    }
}
