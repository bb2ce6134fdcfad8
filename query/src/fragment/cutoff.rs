//! The question for a tenant's cut-off that a fragment may carry, and its answer (docs/formats/cutoffs.md).
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use trine_store::shard::ShardView;

use super::{Fragment, Language};

/// A field of a request, or a whole frame.
#[derive(Clone, Copy, PartialEq, Message)]
struct Time {
    #[prost(sfixed64, optional, tag = "101")]
    ns: Option<i64>,
}

/// Appended to a request, these bytes ask for a cut-off that lies after the time.
pub(crate) fn encode(time_ns: i64) -> Vec<u8> {
    Time { ns: Some(time_ns) }.encode_to_vec()
}

/// The time in a request or a frame. The language's own decoder reports damage.
pub(crate) fn decode(message: &[u8]) -> Option<i64> {
    Time::decode(message).ok()?.ns
}

/// The frame with the latest cut-off of any shard or stream, if the fragment asks for it.
pub(crate) fn answer(fragment: &Fragment, tenant: &str, shards: &[Arc<ShardView>]) -> Option<Bytes> {
    if fragment.language == Language::PromQl {
        return None;
    }
    let start_ns = decode(&fragment.payload)?;
    let of_shard = |shard: &Arc<ShardView>| {
        if fragment.language == Language::TraceQl {
            return shard.traces.cutoffs.of(tenant);
        }
        let of_streams = shard.logs.hidden.ages.of(tenant, start_ns).map_or(i64::MIN, |all| all.greatest_ns());
        shard.logs.cutoffs.of(tenant).max(of_streams)
    };
    shards.iter().map(of_shard).max().filter(|ns| *ns > start_ns).map(|ns| encode(ns).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_off_has_its_format() {
        let fixture: &[u8] = b"\xa9\x06\x07\0\0\0\0\0\0\0";
        assert_eq!(encode(7), fixture);
        assert_eq!((decode(fixture), decode(b"\x08\x01"), decode(&fixture[..5])), (Some(7), None, None));
    }
}
