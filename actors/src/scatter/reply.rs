//! Replies of a node to a fragment, and their form between nodes.
use bytes::Bytes;
use trine_query::completeness::Fetched;
use trine_query::memory::Exceeded;
use trine_query::{Error, Result};
use trine_raft::VoteReport;
use trine_store::slots::SlotRange;

use crate::rpc::proto::{self, fragment_reply};

/// One reply of a node.
#[derive(Debug)]
pub(crate) enum Reply {
    /// The first reply, if the query asks for votes.
    Votes(VoteReport),
    Frame(Bytes),
    /// `incomplete` says what is missing.
    Done {
        shard: u32,
        replica: u64,
        position: u64,
        incomplete: Option<String>,
        /// Shards that have slots which this one had.
        children: Vec<(u32, SlotRange)>,
        fetched: Fetched,
    },
    /// The fragment ended at a damaged block: nothing of this answer counts.
    Damage {
        hopeless: bool,
        reason: String,
    },
    NotLeader {
        shard: u32,
        leader: Option<u64>,
    },
}

impl Reply {
    pub(crate) fn from_proto(reply: proto::FragmentReply) -> Result<Self> {
        use fragment_reply::Item as I;
        match reply.item {
            Some(I::Votes(report)) => VoteReport::decode(&report)
                .map(Self::Votes)
                .map_err(|error| Error::Corrupt { what: "report of votes", reason: error.to_string() }),
            Some(I::Frame(frame)) => Ok(Self::Frame(frame)),
            Some(I::Done(proto::ShardDone {
                shard,
                replica,
                position,
                not_leader: None,
                incomplete,
                children,
                bucket_requests,
                bucket_bytes,
            })) => {
                let child =
                    |new: &proto::NewShard| (new.shard, SlotRange { first: new.first as u16, end: new.end as u16 });
                let children = children.iter().map(child).collect();
                Ok(Self::Done {
                    shard,
                    replica,
                    position,
                    incomplete: (!incomplete.is_empty()).then_some(incomplete),
                    children,
                    fetched: Fetched { requests: bucket_requests, bytes: bucket_bytes },
                })
            }
            Some(I::Done(proto::ShardDone { shard, not_leader: Some(n), .. })) => {
                Ok(Self::NotLeader { shard, leader: (n.leader_node != 0).then_some(n.leader_node) })
            }
            Some(I::Error(e)) if e.kind == DAMAGE => Ok(Self::Damage { hopeless: e.hopeless, reason: e.message }),
            Some(I::Error(e)) => Err(error_from_proto(e)),
            None => Err(Error::Corrupt { what: "fragment reply", reason: "unknown kind".into() }),
        }
    }

    pub(crate) fn into_proto(reply: Result<Self>) -> proto::FragmentReply {
        use fragment_reply::Item as I;
        let item = match reply {
            Ok(Self::Votes(report)) => I::Votes(report.encode()),
            Ok(Self::Frame(frame)) => I::Frame(frame),
            Ok(Self::Done { shard, replica, position, incomplete, children, fetched }) => {
                let child = |(shard, slots): (u32, SlotRange)| proto::NewShard {
                    shard,
                    first: slots.first.into(),
                    end: slots.end.into(),
                };
                let children = children.into_iter().map(child).collect();
                let incomplete = incomplete.unwrap_or_default();
                I::Done(proto::ShardDone {
                    shard,
                    replica,
                    position,
                    not_leader: None,
                    incomplete,
                    children,
                    bucket_requests: fetched.requests,
                    bucket_bytes: fetched.bytes,
                })
            }
            Ok(Self::Damage { hopeless, reason }) => {
                I::Error(proto::QueryError { kind: DAMAGE, message: reason, hopeless, is_about_samples: false })
            }
            Ok(Self::NotLeader { shard, leader }) => {
                let not_leader = Some(proto::NotLeader { leader_node: leader.unwrap_or(0) });
                I::Done(proto::ShardDone { shard, not_leader, ..proto::ShardDone::default() })
            }
            Err(error) => I::Error(error_to_proto(&error)),
        };
        proto::FragmentReply { item: Some(item) }
    }
}

/// Kind of a [`Reply::Damage`] among the query errors.
const DAMAGE: u32 = 10;

/// Numbers of query errors between nodes; never reuse one. 10 is [`DAMAGE`].
fn error_to_proto(error: &Error) -> proto::QueryError {
    let kind = match error {
        Error::Parse { .. } => 1,
        Error::Execution { .. } => 2,
        Error::Unsupported { .. } => 3,
        Error::Limit { .. } | Error::TooManySamples => 4,
        Error::Timeout => 5,
        Error::Canceled => 6,
        Error::ShardMissing(_) | Error::NoShard { .. } => 7,
        Error::Corrupt { .. } => 8,
        Error::Io(_) => 9,
        Error::Memory(Exceeded::Query { .. } | Exceeded::Tenant { .. }) => 11,
        Error::Memory(Exceeded::Node { .. }) => 12,
        Error::Overloaded { .. } => 13,
    };
    let message = match error {
        Error::Memory(
            Exceeded::Query { bytes_max } | Exceeded::Tenant { bytes_max } | Exceeded::Node { bytes_max },
        ) => bytes_max.to_string(),
        Error::Unsupported { what } => what.clone(),
        other => other.to_string(),
    };
    proto::QueryError { kind, message, hopeless: false, is_about_samples: matches!(error, Error::TooManySamples) }
}

fn error_from_proto(error: proto::QueryError) -> Error {
    let message = error.message;
    match error.kind {
        1 => Error::Parse { message },
        3 => Error::Unsupported { what: message },
        4 if error.is_about_samples => Error::TooManySamples,
        4 => Error::Limit { message },
        5 => Error::Timeout,
        6 => Error::Canceled,
        11 => Error::Memory(Exceeded::Query { bytes_max: message.parse().unwrap_or(0) }),
        12 => Error::Memory(Exceeded::Node { bytes_max: message.parse().unwrap_or(0) }),
        13 => Error::Overloaded { reason: message },
        8 | 9 => Error::Corrupt { what: "shard data", reason: message },
        _ => Error::Execution { message },
    }
}
