//! A group's log and membership for code outside of any running group: archives, restores and recoveries.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use bytes::Bytes;

use crate::device::LogDevice;
use crate::error::Error;
use crate::ids::{NodeId, ReplicaId};
use crate::log_reader::READ_BYTES_MAX;
use crate::machine::{Committed, Payload};
use crate::record::{decode_entry, decode_membership, encode_membership, invalid};
use crate::state_machine::committed;
use crate::type_config::{Member, Membership};

/// The first entries of a range that a replica's log has, [`READ_BYTES_MAX`] at most; none at its end. They may begin later
/// than the range does, and need not be committed.
pub fn read_log(device: &dyn LogDevice, replica: ReplicaId, range: Range<u64>) -> io::Result<Vec<Committed>> {
    let bounds = device.bounds(replica.0);
    let range = range.start.max(bounds.first_index)..range.end.min(bounds.next_index);
    if range.is_empty() {
        return Ok(Vec::new());
    }
    let records = device.read(replica.0, range, READ_BYTES_MAX)?;
    records.into_iter().map(|record| Ok(committed(&decode_entry(record).map_err(invalid)?))).collect()
}

/// The membership of a group that begins with these voters, as machines keep it.
pub fn first_voters(voters: impl Iterator<Item = (ReplicaId, NodeId)>) -> Result<Bytes, Error> {
    let members: BTreeMap<u64, Member> = voters.map(|(replica, node)| (replica.0, Member { node: node.0 })).collect();
    let membership = Membership::new(vec![members.keys().copied().collect()], members);
    membership.map(|membership| encode_membership(&membership)).map_err(|error| Error::Membership(error.to_string()))
}

/// Voters and learners of a replica's newest membership. `sealed` is the machine's membership with its log index.
pub fn newest_members(
    device: &dyn LogDevice,
    replica: ReplicaId,
    sealed: Option<(u64, Bytes)>,
) -> io::Result<BTreeMap<ReplicaId, NodeId>> {
    let (mut next, mut newest) = sealed.unwrap_or_default();
    loop {
        let entries = read_log(device, replica, next..u64::MAX)?;
        let Some(last) = entries.last() else { break };
        next = last.position.index + 1;
        for entry in entries {
            if let Payload::Membership(bytes) = entry.payload {
                newest = bytes;
            }
        }
    }
    let membership = decode_membership(newest).map_err(invalid)?;
    Ok(membership.nodes().map(|(replica, member)| (ReplicaId(*replica), NodeId(member.node))).collect())
}
