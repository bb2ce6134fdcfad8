//! The decoders of log records and messages as functions of bytes, for the fuzzer in `chaos-tests/fuzz`.
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::executor::block_on;
use openraft::vote::RaftLeaderId;
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};

use crate::link::Traffic;
use crate::link::compressed::Compressed;
use crate::type_config::{Command, Entry, EntryPayload, LeaderId, LogId};
use crate::votes::{VoteCount, VoteReport};
use crate::wire::{self, proto};
use crate::{network, pulse, record, server};

/// Name and function of a decoder.
pub type Decoder = (&'static str, fn(&[u8]));

/// All of this crate.
pub const TARGETS: [Decoder; 3] =
    [("raft_records", records), ("raft_messages", messages), ("peer_stream", peer_stream)];

/// Good inputs of a target; none for one of another crate.
pub fn seeds(target: &str) -> Vec<Vec<u8>> {
    let position = LogId::new(LeaderId::new(3, 2).to_committed(), 7);
    let vote = proto::Vote { term: 3, leader: 2, committed: true };
    let entry = Entry { log_id: position, payload: EntryPayload::Normal(Command(Bytes::from_static(b"payload"))) };
    let members = proto::Membership {
        configs: vec![proto::VoterSet { replicas: vec![1, 2] }, proto::VoterSet { replicas: vec![2] }],
        members: vec![proto::Member { replica: 1, node: 5 }, proto::Member { replica: 2, node: 6 }],
    };
    let append = proto::AppendRequest {
        target: None,
        vote: Some(vote),
        previous: Some((&LogId::new(LeaderId::new(2, 2).to_committed(), 6)).into()),
        entries: vec![wire::entry_message(&entry)],
        committed: Some((&position).into()),
    };
    let behind = |kind: u8, bytes: Bytes| [&[kind], &bytes[..]].concat();
    match target {
        "peer_stream" => {
            [1, 7, 200].map(|piece| behind(piece, compressed_seed(&append.encode_to_vec().repeat(20)).into())).into()
        }
        "raft_records" => {
            let mut all = vec![
                behind(0, record::encode_entry(&entry)),
                behind(2, record::encode_position(Some(&position))),
                behind(1, record::encode_vote(&(&vote).into())),
            ];
            if let Ok(members) = wire::membership(&members) {
                all.push(behind(3, record::encode_membership(&members)));
            }
            all
        }
        "raft_messages" => vec![append.encode_to_vec(), members.encode_to_vec(), vote.encode_to_vec()],
        _ => Vec::new(),
    }
}

/// The first byte chooses the kind of record.
fn records(bytes: &[u8]) {
    let Some((kind, record)) = bytes.split_first() else { return };
    let record = Bytes::copy_from_slice(record);
    match kind % 4 {
        0 => {
            if let Ok(entry) = record::decode_entry(record) {
                let again = record::decode_entry(record::encode_entry(&entry));
                assert_eq!(again.ok(), Some(entry), "an entry comes back");
            }
        }
        1 => drop(record::decode_vote(record)),
        2 => drop(record::decode_position(record)),
        _ => {
            if let Ok(membership) = record::decode_membership(record) {
                let again = record::decode_membership(record::encode_membership(&membership));
                assert_eq!(again.ok(), Some(membership), "a membership comes back");
            }
        }
    }
}

/// Whatever message these bytes can be.
fn messages(bytes: &[u8]) {
    if let Ok(message) = proto::Entry::decode(bytes) {
        drop(wire::entry(message));
    }
    if let Ok(message) = proto::Membership::decode(bytes) {
        drop(wire::membership(&message));
    }
    if let Ok(message) = proto::Vote::decode(bytes) {
        drop(wire::vote(Some(&message)));
    }
    if let Ok(message) = proto::AppendRequest::decode(bytes) {
        drop(server::append_request(message));
    }
    if let Ok(message) = proto::SnapshotRequest::decode(bytes) {
        drop(server::snapshot(message));
    }
    if let Ok(message) = proto::PulseRequest::decode(bytes) {
        drop(pulse::Receiver::default().receive(&Default::default(), &message));
    }
    if let Ok(message) = proto::ConfirmRequest::decode(bytes) {
        drop(crate::attest::Attester::default().answer(&Default::default(), &message));
    }
    if let Ok(report) = VoteReport::decode(bytes) {
        let mut count = VoteCount::default();
        count.add(&report);
        std::hint::black_box(count.verdict(&report));
    }
    network::read_replies(bytes);
}

/// A compressed connection. The first byte is the size of the pieces in which it arrives.
fn peer_stream(bytes: &[u8]) {
    let Some((piece, stream)) = bytes.split_first() else { return };
    let [cut, whole] = [usize::from(*piece) + 1, usize::MAX].map(|piece| decompressed(stream, piece, &Arc::default()));
    if let (Ok(cut), Ok(whole)) = (cut, whole) {
        assert!(cut == whole, "the pieces change nothing");
    }
}

/// One direction of a compressed connection that has carried `plain`.
pub(crate) fn compressed_seed(plain: &[u8]) -> Vec<u8> {
    let mut stream = Vec::new();
    let written = block_on(async {
        let mut writer = Compressed::new(&mut stream, Arc::default())?;
        writer.write_all(plain).await?;
        writer.shutdown().await
    });
    assert!(written.is_ok(), "{written:?}");
    stream
}

/// The first MiB of a compressed stream that arrives in pieces.
pub(crate) fn decompressed(stream: &[u8], piece: usize, traffic: &Arc<Traffic>) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    block_on(Compressed::new(Pieces(stream, piece), Arc::clone(traffic))?.take(1 << 20).read_to_end(&mut plain))?;
    Ok(plain)
}

/// Bytes, and the max size of a read.
struct Pieces<'b>(&'b [u8], usize);

impl AsyncRead for Pieces<'_> {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (piece, rest) = self.0.split_at(self.1.min(self.0.len()).min(buf.remaining()));
        buf.put_slice(piece);
        self.0 = rest;
        Poll::Ready(Ok(()))
    }
}
