//! The node-to-node protocol: messages, and clients of peers. `cluster::service` answers them.
mod client;
pub(crate) mod outcome;
mod records;
mod refusal;

/// Generated from `proto/node.proto`.
#[expect(unused_qualifications, reason = "generated code")]
pub mod proto {
    tonic::include_proto!("trine.node.v1");
}

pub use client::Peers;
pub(crate) use client::{Call, MESSAGE_BYTES_MAX, STREAM_WINDOW_BYTES, answer, listed};

/// Time that a flush waits for a node, which writes and syncs blocks.
pub(crate) const FLUSH_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(90);

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::proto::*;

    fn hex(message: &impl Message) -> String {
        message.encode_to_vec().iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// The fields of `docs/formats/new-blocks.md`.
    #[test]
    fn the_messages_about_new_blocks_are_fixed() {
        let awaited = AwaitedBlocks { index: 300, is_compaction: true, files: vec!["a".into()], waits: true };
        let list = ListBlocksRequest { shard: 7, awaited: Some(awaited), ..Default::default() };
        let flushed = FlushReply { shards_sealed: vec![7], errors: Vec::new(), indexes: vec![300] };
        assert_eq!(hex(&list), "1007220a08ac0210011a01612001");
        assert_eq!(hex(&ListBlocksReply { is_coming: true, ..Default::default() }), "4001");
        assert_eq!(hex(&ReadBlockRequest { is_new: true, ..Default::default() }), "2801");
        assert_eq!(hex(&flushed), "0a01071a02ac02");
    }

    #[test]
    fn the_messages_of_shared_writes_and_of_reads_from_followers_are_fixed() {
        assert_eq!(hex(&SubmitManyRequest { requests: vec![SubmitRequest::default()] }), "0a00");
        assert_eq!(hex(&SubmitRequest { deletion_changes: Some(0), ..Default::default() }), "1800");
        assert_eq!(hex(&SubmitManyReply { index: 2, results: vec![PartResult::default()] }), "08021200");
        let fragment = FragmentRequest { any_replica: true, points: vec![300], ..Default::default() };
        assert_eq!(hex(&fragment), "48015202ac02");
        let of_rule = FragmentRequest { is_for_rules: true, payer: Some("a".into()), ..Default::default() };
        assert_eq!(hex(&of_rule), "5801620161");
    }

    /// The fields of `docs/formats/peer-links.md`.
    #[test]
    fn the_fields_of_windows_and_votes_are_fixed() {
        assert_eq!(hex(&SubmitRequest { wait_ms: Some(10), ..Default::default() }), "200a");
        assert_eq!(hex(&FragmentRequest { with_votes: true, ..Default::default() }), "6801");
        assert_eq!(hex(&FragmentRequest { restriction: vec![1, 0].into(), ..Default::default() }), "72020100");
        assert_eq!(hex(&FragmentReply { item: Some(fragment_reply::Item::Votes(vec![7].into())) }), "220107");
    }

    #[test]
    fn the_error_about_samples_is_fixed() {
        assert_eq!(hex(&QueryError { kind: 4, is_about_samples: true, ..Default::default() }), "08042001");
    }
}
