//! A leader's answer to a proposal, as it travels between nodes.
use trine_store::shard::{Conflict, Expired, OverLimit, PartOutcome};

use super::proto::{self, part_result};
use crate::shard::SubmitError;

/// Leader's answer on the wire.
pub(crate) fn to_proto(result: Result<PartOutcome, SubmitError>) -> proto::PartResult {
    use part_result::Result as R;
    let result = match result {
        Ok(o) => R::Outcome(proto::PartOutcome {
            accepted: o.accepted,
            repeated: o.repeated,
            conflicts_count: o.conflicts_count,
            conflicts: o
                .conflicts
                .iter()
                .map(|c| proto::Conflict {
                    series: c.series,
                    time_ms: c.time_ms,
                    existing_bits: c.existing_bits,
                    new_bits: c.new_bits,
                })
                .collect(),
            over_limit: o.over_limit.map(|over| {
                let OverLimit { facts, series, metric, limit, active, is_of_memory } = *over;
                proto::OverLimit { facts, series, metric, limit, active, is_of_memory }
            }),
            expired: o.expired.map(|expired| {
                let Expired { facts, extras, hash, time, cutoff } = *expired;
                proto::Expired { facts, extras, hash, time, cutoff }
            }),
        }),
        Err(SubmitError::NotLeader { leader_node }) => {
            R::NotLeader(proto::NotLeader { leader_node: leader_node.unwrap_or(0) })
        }
        Err(SubmitError::Busy { what }) => R::Busy(what.to_owned()),
        Err(SubmitError::DiskFull { reason }) => R::DiskFull(reason),
        Err(SubmitError::Invalid { reason }) => R::Invalid(reason),
        Err(SubmitError::Unknown { reason }) => R::Unknown(reason),
    };
    proto::PartResult { result: Some(result) }
}

pub(crate) fn from_proto(result: proto::PartResult) -> Result<PartOutcome, SubmitError> {
    use part_result::Result as R;
    match result.result {
        Some(R::Outcome(o)) => Ok(PartOutcome {
            accepted: o.accepted,
            repeated: o.repeated,
            conflicts_count: o.conflicts_count,
            conflicts: o
                .conflicts
                .into_iter()
                .map(|c| Conflict {
                    series: c.series,
                    time_ms: c.time_ms,
                    existing_bits: c.existing_bits,
                    new_bits: c.new_bits,
                })
                .collect(),
            over_limit: o.over_limit.map(|over| {
                let proto::OverLimit { facts, series, metric, limit, active, is_of_memory } = over;
                Box::new(OverLimit { facts, series, metric, limit, active, is_of_memory })
            }),
            expired: o.expired.map(|proto::Expired { facts, extras, hash, time, cutoff }| {
                Box::new(Expired { facts, extras, hash, time, cutoff })
            }),
        }),
        Some(R::NotLeader(n)) => {
            Err(SubmitError::NotLeader { leader_node: (n.leader_node != 0).then_some(n.leader_node) })
        }
        Some(R::Busy(pool)) => Err(SubmitError::busy_leader(&pool)),
        Some(R::DiskFull(reason)) => Err(SubmitError::DiskFull { reason }),
        Some(R::Invalid(reason)) => Err(SubmitError::Invalid { reason }),
        Some(R::Unknown(reason)) => Err(SubmitError::Unknown { reason }),
        None => Err(SubmitError::Unknown { reason: "an answer of an unknown kind".into() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pools_of_a_busy_leader_keep_their_names() {
        let read = |name: &str| {
            let result = Some(part_result::Result::Busy(name.to_owned()));
            match from_proto(proto::PartResult { result }) {
                Err(SubmitError::Busy { what }) => what,
                other => panic!("{name}: {other:?}"),
            }
        };
        for name in ["the pool of writes in flight", "the pool of unsealed data", "the queue of a shard"] {
            assert_eq!(read(name), name);
        }
        assert_eq!(read("writes in flight"), "a pool of the shard's leader", "a name of 0.3.0");
    }
}
