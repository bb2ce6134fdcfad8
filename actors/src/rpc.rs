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
pub(crate) use client::{MESSAGE_BYTES_MAX, answer, listed};

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::proto::{AwaitedBlocks, FlushReply, ListBlocksReply, ListBlocksRequest, ReadBlockRequest};

    /// The fields of `docs/formats/new-blocks.md`.
    #[test]
    fn the_messages_about_new_blocks_are_fixed() {
        let awaited = AwaitedBlocks { index: 300, is_compaction: true, files: vec!["a".into()], waits: true };
        let list = ListBlocksRequest { shard: 7, awaited: Some(awaited), ..Default::default() };
        let flushed = FlushReply { shards_sealed: vec![7], errors: Vec::new(), indexes: vec![300] };
        for (bytes, expected) in [
            (list.encode_to_vec(), "1007220a08ac0210011a01612001"),
            (ListBlocksReply { is_coming: true, ..Default::default() }.encode_to_vec(), "4001"),
            (ReadBlockRequest { is_new: true, ..Default::default() }.encode_to_vec(), "2801"),
            (flushed.encode_to_vec(), "0a01071a02ac02"),
        ] {
            assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), expected);
        }
    }
}
