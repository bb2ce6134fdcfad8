//! The effect of zones and of the setting `zones.traffic` on the traffic between two nodes (ADR 0074).
use trine_raft::PeerPath;

use super::{MetaState, Setting};
use crate::host::level::Level;

/// The values of [`Setting::ZonesTraffic`] after `plain`.
const COMPRESSED: u64 = 1;
const LEAST: u64 = 2;

impl MetaState {
    pub(crate) fn path_between(&self, from: u64, to: u64) -> PeerPath {
        match (self.zone_of(from), self.zone_of(to)) {
            _ if self.level < Level::FOURTH => PeerPath::Unknown,
            ("", _) | (_, "") => PeerPath::Unknown,
            (from, to) if from == to => PeerPath::SameZone,
            _ if self.setting(Setting::ZonesTraffic) >= COMPRESSED => PeerPath::Compressed,
            _ => PeerPath::OtherZone,
        }
    }

    /// Whether a follower writes its new blocks itself, although it could fetch those of its leader.
    pub(crate) fn writes_own_blocks(&self, follower: u64, leader: u64) -> bool {
        self.setting(Setting::ZonesTraffic) == LEAST && self.path_between(follower, leader) == PeerPath::Compressed
    }
}
